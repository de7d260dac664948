//! Files and directories cannot be removed or renamed for a while, as with an immutable attribute
//! or on NFS. The disk is sound, so this is no reason for a broker to exit.
//!
//! Parameter: `verb` ("any"): "unlink", "rmdir", or "rename" of a deleted log's directory.

use super::{Fault, Hit, Row};
use crate::chance::Chance;
use crate::platter::{self, Harm, Verb};
use crate::scenario::{BadInput, Params, keys};
use crate::world::World;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "cleanup_fails",
    about: "files and directories cannot be removed",
    parameters: &[("verb", "\"any\"", "operation: any, unlink, rmdir or rename")],
    make,
    draw: |chance| draw(chance).to_string(),
};

const NAMES: &[&str] = &["any", "unlink", "rmdir", "rename"];
const VERBS: &[Verb] = &[Verb::Unlink, Verb::RemoveDir, Verb::RenameDir];

#[derive(Debug)]
struct CleanupFails(&'static [Verb]);

fn make(params: &Params<'_>) -> Result<Arc<dyn Fault>, BadInput> {
    Ok(Arc::new(CleanupFails(match params.choice("verb", NAMES)?.unwrap_or(0) {
        0 => VERBS,
        n => &VERBS[n - 1..n],
    })))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(verb = chance.pick(NAMES))
}

impl Fault for CleanupFails {
    fn strike(&self, world: &mut World, hit: &mut Hit) -> bool {
        let fault = |verb: &Verb| platter::Fault {
            role: None,
            verb: Some(*verb),
            spare: 0,
            times: u64::MAX,
            harm: Harm::Denied,
            owner: hit.n,
        };
        world.nodes[hit.node as usize].platter.faults.extend(self.0.iter().map(fault));
        true
    }

    fn mend(&self, world: &mut World, hit: &mut Hit) {
        world.nodes[hit.node as usize].platter.faults.retain(|fault| fault.owner != hit.n);
    }

    fn lies_in_wait(&self) -> bool {
        true
    }
}

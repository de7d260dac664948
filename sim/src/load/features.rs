//! An operator who keeps trying to raise the feature level, and sometimes to lower it.
//!
//! Whether a raise was allowed is judged by `world/levels.rs`, which knows the nodes' releases.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::scenario::{BadInput, Params};
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::update_features::{
    FeatureUpdateKey, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "features",
    about: "raises the feature level, and tries to lower it",
    parameters: &[],
    make,
    draw: no_parameters,
};

const LATEST: i16 = FeatureLevel::LATEST.0 as i16;
const REQUEST_TIMED_OUT: i16 = 7;
const NOT_CONTROLLER: i16 = 41;
const INVALID_UPDATE_VERSION: i16 = 95;

#[derive(Clone, Debug, Default)]
struct Features {
    /// The level that is wanted, and whether the request is a dry run.
    step: Single<i16, bool>,
}

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Features::default()))
}

impl Load for Features {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.step.begins(ctx) {
            self.step.want(*ctx.chance.pick(&[0, LATEST, LATEST, LATEST, LATEST + 1]));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let level = self.step.due()?;
        let version = *ctx.chance.pick(&[0, 1, 2]);
        let validate_only = version > 0 && ctx.chance.odds(1, 3);
        self.step.sent(validate_only);
        let own = FeatureUpdateKey {
            feature: FeatureLevel::NAME.into(),
            max_version_level: level,
            allow_downgrade: version == 0 && level == 0,
            upgrade_type: if version > 0 && level == 0 { 2 } else { 1 },
            ..Default::default()
        };
        let feature = "group.version".into();
        let fixed = FeatureUpdateKey { feature, max_version_level: 1, ..Default::default() };
        let request = UpdateFeaturesRequest {
            timeout_ms: *ctx.chance.pick(&[100, 400]),
            feature_updates: if ctx.chance.odds(1, 3) { vec![fixed, own] } else { vec![own] },
            validate_only,
            ..Default::default()
        };
        Some(ctx.ask(&request, version, 0))
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (&level, &is_dry_run) = self.step.asked()?;
        self.step.done();
        let response: UpdateFeaturesResponse = wire::decoded(answer, asked.version)?;
        match response.error_code {
            0 if level == LATEST => {
                ctx.ledger.releases.is_raised |= !is_dry_run;
                Ok(Outcome::Success)
            }
            INVALID_UPDATE_VERSION => Ok(Outcome::Refused(INVALID_UPDATE_VERSION)),
            code @ (REQUEST_TIMED_OUT | NOT_CONTROLLER) => Ok(Outcome::Unknown(code)),
            _ => {
                let what = format!("UpdateFeatures to level {level} returned {response:?}");
                Err(Failure::new("legal_answers", what))
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.step.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.step.is_finished()
    }
}

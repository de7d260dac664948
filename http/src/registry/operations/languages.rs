//! What the operations need to know about the text of a schema.

use crate::error::ApiError;
use crate::registry::content::Content;
use crate::registry::session::{CheckOptions, Session};
use crate::registry::state::State;
use crate::registry::worker::protocol::Digest;

/// The code of an error that says that a request must be run again with workers.
pub const DEFERRED: u32 = 102;

/// Why a schema cannot read data of another, and the reverse.
pub type Reasons = (Vec<String>, Vec<String>);

/// The schema work of a request; see [`Session`].
pub trait Languages {
    /// Validates a schema, and returns it as it is stored, with its identity.
    fn check(
        &self,
        state: &State,
        content: &Content,
        options: CheckOptions,
    ) -> Result<(Content, Digest), ApiError>;

    /// The identity of a stored schema; none if it cannot be parsed.
    fn identity(&self, state: &State, content: &Content) -> Result<Option<Digest>, ApiError>;

    /// Compares a submitted schema with a stored one, backward and forward as asked.
    fn compare(
        &self,
        state: &State,
        new: (&Content, CheckOptions),
        old: &Content,
        directions: (bool, bool),
    ) -> Result<Reasons, ApiError>;

    /// The descriptor of a Protobuf schema, in base64.
    fn compile(&self, state: &State, content: &Content) -> Result<String, ApiError>;
}

impl Languages for Session<'_> {
    fn check(
        &self,
        state: &State,
        content: &Content,
        options: CheckOptions,
    ) -> Result<(Content, Digest), ApiError> {
        Session::check(self, state, content, options).map(|new| (new.content, new.identity))
    }

    fn identity(&self, state: &State, content: &Content) -> Result<Option<Digest>, ApiError> {
        Session::identity(self, state, content)
    }

    fn compare(
        &self,
        state: &State,
        (new, options): (&Content, CheckOptions),
        old: &Content,
        directions: (bool, bool),
    ) -> Result<Reasons, ApiError> {
        // The result of the caller's check is cached.
        let new = Session::check(self, state, new, options)?;
        Session::compare(self, state, (&new, old), directions)
    }

    fn compile(&self, state: &State, content: &Content) -> Result<String, ApiError> {
        Session::compile(self, state, content)
    }
}

/// Fails with [`DEFERRED`] wherever a worker is needed, so that whatever memory alone can answer
/// waits for none.
pub struct NoWorkers;

fn deferred<T>() -> Result<T, ApiError> {
    Err(ApiError::new(DEFERRED, "a schema worker is needed"))
}

impl Languages for NoWorkers {
    fn check(
        &self,
        _: &State,
        _: &Content,
        _: CheckOptions,
    ) -> Result<(Content, Digest), ApiError> {
        deferred()
    }

    fn identity(&self, _: &State, _: &Content) -> Result<Option<Digest>, ApiError> {
        deferred()
    }

    fn compare(
        &self,
        _: &State,
        _: (&Content, CheckOptions),
        _: &Content,
        _: (bool, bool),
    ) -> Result<Reasons, ApiError> {
        deferred()
    }

    fn compile(&self, _: &State, _: &Content) -> Result<String, ApiError> {
        deferred()
    }
}

//! Delegation tokens in the metadata, their records and the checkpoint.

use super::Metadata;
use super::records::{Reader, RecordError, put_str};
use super::users::put_credential;
use crate::auth::Principal;
use crate::auth::delegation::Token;
use bytes::{BufMut, BytesMut};
use sordini_btree::BTreeMap;

/// By their IDs.
pub type Tokens = BTreeMap<String, Token>;

impl Metadata {
    /// All delegation tokens, including expired ones that were not removed yet.
    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }
}

/// Writes `str id | 3 x i64 | 2 credentials | u16 principals: str kind | str name`. The owner and
/// the requester are the first principals.
pub(super) fn put_token(out: &mut BytesMut, token: &Token) {
    put_str(out, &token.id);
    [token.issued_ms, token.expires_ms, token.ends_ms].into_iter().for_each(|ms| out.put_i64(ms));
    token.credentials.iter().for_each(|credential| put_credential(out, credential));
    out.put_u16(2 + token.renewers.len() as u16);
    for principal in [&token.owner, &token.requester].into_iter().chain(&token.renewers) {
        put_str(out, &principal.kind);
        put_str(out, &principal.name);
    }
}

impl Reader<'_> {
    pub(super) fn token(&mut self) -> Result<Token, RecordError> {
        let id = self.str("token ID")?;
        let (issued_ms, expires_ms) = (self.i64("issue time")?, self.i64("expiry time")?);
        let ends_ms = self.i64("maximum time")?;
        let credentials = [self.credential()?, self.credential()?];
        let count = self.u16("number of principals")?;
        let (owner, requester) = (self.token_principal()?, self.token_principal()?);
        let renewers = (2..count).map(|_| self.token_principal()).collect::<Result<_, _>>()?;
        Ok(Token { id, owner, requester, renewers, issued_ms, expires_ms, ends_ms, credentials })
    }

    fn token_principal(&mut self) -> Result<Principal, RecordError> {
        let kind = self.str("principal type")?.into();
        Ok(Principal { kind, name: self.str("principal name")?.into() })
    }
}

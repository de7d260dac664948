//! Users with passwords, in the fold and in its checkpoint.

use super::records::{Reader, put_str};
use super::{Metadata, RecordError};
use crate::auth::scram::{Credential, Hash};
use bytes::{BufMut, BytesMut};
use sordini_btree::BTreeMap;

/// What is known of each user's passwords; nobody is there without any.
pub type Users = BTreeMap<String, BTreeMap<Hash, Credential>>;

impl Metadata {
    /// All users with a password.
    pub fn users(&self) -> &Users {
        &self.users
    }

    /// What is known of a user's password.
    pub fn credential(&self, name: &str, hash: Hash) -> Option<&Credential> {
        self.users.get(name)?.get(&hash)
    }

    pub(super) fn set_user(&mut self, name: &str, hash: Hash, credential: &Credential) {
        self.users.entry(name.to_owned()).or_default().insert(hash, credential.clone());
    }

    /// False if there was nothing to remove.
    pub(super) fn remove_user(&mut self, name: &str, hash: Hash) -> bool {
        let Some(known) = self.users.get_mut(name) else { return false };
        let removed = known.remove(&hash).is_some();
        if known.is_empty() {
            self.users.remove(name);
        }
        removed
    }
}

/// Writes whose password it is: `str name | i8 mechanism`.
pub(super) fn put_user(out: &mut BytesMut, name: &str, hash: Hash) {
    put_str(out, name);
    out.put_i8(hash.code());
}

/// Writes what is known of a password: `u32 iterations`, then salt, stored key and server key, each
/// as `u16 length | bytes`.
pub(super) fn put_credential(out: &mut BytesMut, credential: &Credential) {
    out.put_u32(credential.iterations);
    for bytes in [&credential.salt, &credential.stored_key, &credential.server_key] {
        out.put_u16(u16::try_from(bytes.len()).expect("they were checked to be short"));
        out.put_slice(bytes);
    }
}

/// Writes all users.
pub(super) fn put_users(out: &mut BytesMut, users: &Users) {
    out.put_u32(users.values().map(BTreeMap::len).sum::<usize>() as u32);
    for (name, known) in users {
        for (hash, credential) in known {
            put_user(out, name, *hash);
            put_credential(out, credential);
        }
    }
}

impl Reader<'_> {
    pub(super) fn user(&mut self) -> Result<(String, Hash), RecordError> {
        let name = self.str("name of a user")?;
        let code = self.u8("mechanism")? as i8;
        Ok((name, Hash::from_code(code).ok_or_else(|| self.damaged("mechanism"))?))
    }

    pub(super) fn credential(&mut self) -> Result<Credential, RecordError> {
        let iterations = self.u32("iterations")?;
        let mut bytes = |what| {
            let len = self.u16(what)?;
            Ok(self.take(usize::from(len), what)?.to_vec())
        };
        let (salt, stored_key, server_key) =
            (bytes("salt")?, bytes("stored key")?, bytes("server key")?);
        Ok(Credential { salt, iterations, stored_key, server_key })
    }

    pub(super) fn users(&mut self) -> Result<Users, RecordError> {
        let mut users = Users::new();
        for _ in 0..self.u32("number of passwords")? {
            let (name, hash) = self.user()?;
            users.entry(name).or_default().insert(hash, self.credential()?);
        }
        Ok(users)
    }
}

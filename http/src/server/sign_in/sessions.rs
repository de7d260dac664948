//! The signed-in browsers of one node, in bounded memory.

use super::oidc::Tokens;
use crate::auth::Presented;
use sha2::{Digest, Sha256};
use sordini_client::oauth::oauth2::{CsrfToken, RefreshToken};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a session lasts, and how long without a request.
const AGE_MAX: Duration = Duration::from_secs(12 * 3600);
const IDLE_MAX: Duration = Duration::from_secs(2 * 3600);
/// Beyond these, the least recently used session ends. So no user can displace all others.
const SESSIONS_MAX: usize = 2048;
const PRINCIPAL_SESSIONS_MAX: usize = 64;
/// The lifetime of a renewable token whose provider does not tell it.
const ASSUMED_LIFETIME: Duration = Duration::from_secs(60);
/// How long before its expiry a token is given up, so that it outlasts a request.
const EXPIRY_MARGIN: Duration = Duration::from_secs(5);

/// What a session presents to the brokers.
#[derive(Clone)]
pub struct Login {
    /// A password or a token.
    pub presented: Presented,
    /// When it becomes unusable.
    pub expires_at: Instant,
    /// When it is next renewed, and with what.
    pub renewal: Option<(Instant, RefreshToken)>,
}

impl Login {
    /// Credentials that the user has typed.
    pub fn typed(presented: Presented) -> Login {
        Login { presented, expires_at: Instant::now() + AGE_MAX, renewal: None }
    }

    /// Tokens that have just been issued.
    pub fn issued(Tokens { access, refresh, lifetime }: Tokens) -> Login {
        let assumed = if refresh.is_some() { ASSUMED_LIFETIME } else { AGE_MAX };
        let (now, lifetime) = (Instant::now(), lifetime.unwrap_or(assumed).min(AGE_MAX));
        Login {
            presented: Presented::bearer(access),
            expires_at: now + lifetime - EXPIRY_MARGIN.min(lifetime / 2),
            renewal: refresh.map(|token| (now + lifetime / 2, token)),
        }
    }

    /// Whether it is unusable until it is renewed.
    pub fn is_expired(&self) -> bool {
        self.expires_at <= Instant::now()
    }

    /// The refresh token, if it is time to use it.
    pub fn due(&self) -> Option<RefreshToken> {
        let (at, token) = self.renewal.as_ref()?;
        (*at <= Instant::now()).then(|| token.clone())
    }
}

/// A signed-in browser.
pub struct Session {
    /// Who has signed in.
    pub principal: String,
    /// Held during a renewal: a provider may revoke a refresh token that is used twice.
    pub renewing: Arc<tokio::sync::Mutex<()>>,
    login: Mutex<Login>,
}

impl Session {
    /// Its current credentials.
    pub fn login(&self) -> MutexGuard<'_, Login> {
        self.login.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Entry {
    session: Arc<Session>,
    opened_at: Instant,
    used_at: Instant,
}

impl Entry {
    fn is_live(&self, now: Instant) -> bool {
        now < self.opened_at + AGE_MAX && now < self.used_at + IDLE_MAX
    }
}

/// Sessions by the hash of their ID, so that the time of a lookup reveals nothing about an ID.
#[derive(Default)]
pub struct Sessions(Mutex<BTreeMap<[u8; 32], Entry>>);

impl Sessions {
    /// Adds a session, and returns its ID.
    pub fn open(&self, principal: String, login: Login, now: Instant) -> String {
        let mut all = self.all();
        let is_own = |entry: &Entry| entry.session.principal == principal;
        let has_many = all.values().filter(|entry| is_own(entry)).count() >= PRINCIPAL_SESSIONS_MAX;
        let is_full = all.len() >= SESSIONS_MAX;
        let victims =
            all.iter().filter(|(_, entry)| if has_many { is_own(entry) } else { is_full });
        let victim = victims.min_by_key(|(_, entry)| entry.used_at).map(|(key, _)| *key);
        if let Some(key) = victim {
            all.remove(&key);
        }
        let session = Session { principal, renewing: Arc::default(), login: Mutex::new(login) };
        let id = random_text(32);
        all.insert(key(&id), Entry { session: Arc::new(session), opened_at: now, used_at: now });
        id
    }

    /// A live session. This counts as its use.
    pub fn find(&self, id: &str, now: Instant) -> Option<Arc<Session>> {
        let mut all = self.all();
        let entry = all.get_mut(&key(id)).filter(|entry| entry.is_live(now))?;
        entry.used_at = now;
        Some(entry.session.clone())
    }

    /// Ends a session.
    pub fn close(&self, id: &str) -> Option<Arc<Session>> {
        self.all().remove(&key(id)).map(|entry| entry.session)
    }

    /// Drops the credentials of expired sessions.
    pub fn sweep(&self, now: Instant) {
        self.all().retain(|_, entry| entry.is_live(now));
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<[u8; 32], Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key(id: &str) -> [u8; 32] {
    Sha256::digest(id.as_bytes()).into()
}

/// Unpredictable bytes in URL-safe base64.
pub fn random_text(bytes: u32) -> String {
    CsrfToken::new_random_len(bytes).secret().clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(sessions: &Sessions, user: &str, now: Instant) -> String {
        sessions.open(user.into(), Login::typed(Presented::bearer("t".into())), now)
    }

    #[test]
    fn a_session_ends_when_idle_or_old() {
        let (sessions, start) = (Sessions::default(), Instant::now());
        let [idle, busy] = ["a", "b"].map(|user| open(&sessions, user, start));
        assert!(sessions.find(&idle, start + IDLE_MAX).is_none());
        for hour in 1..=12 {
            let found = sessions.find(&busy, start + Duration::from_secs(hour * 3600));
            assert_eq!(found.is_some(), hour < 12);
        }
        sessions.sweep(start + AGE_MAX);
        assert!(sessions.all().is_empty());
    }

    #[test]
    fn one_user_displaces_only_their_own_sessions() {
        let (sessions, start) = (Sessions::default(), Instant::now());
        let (oldest, later) = (open(&sessions, "a", start), start + Duration::from_secs(1));
        for _ in 0..SESSIONS_MAX {
            open(&sessions, "b", later);
        }
        assert!(sessions.find(&oldest, start).is_some());
        for user in 0..SESSIONS_MAX {
            open(&sessions, &user.to_string(), later);
        }
        assert!(sessions.find(&oldest, later).is_none());
        assert_eq!(sessions.all().len(), SESSIONS_MAX);
    }
}

//! What clients have used up.
//!
//! An account fills with time, up to what comes in within its window, and is emptied by requests.
//! Who takes more than there is owes it, and is held back until he has paid. That is what Kafka's
//! average over a window comes to, without its samples.

use super::{Account, Entity, Limit};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use std::time::Duration;

/// Longer than anybody is held back, in seconds.
const SECONDS_MAX: f64 = 1e9;
/// Accounts that are kept before somebody looks which of them are full again.
const LOOK_MIN: usize = 1024;

/// See the module. An account that is not here is full.
#[derive(Clone, Debug, Default)]
pub struct Meters {
    /// When each account is full again, if nothing more is taken, and at what rate.
    full: BTreeMap<(Limit, Entity), (Mono, f64)>,
    /// What each account in debt was advanced: when that is paid, and the time that it is worth.
    advances: BTreeMap<(Limit, Entity), (Mono, Duration)>,
    /// With so many, those that are full are forgotten.
    look: usize,
}

impl Meters {
    /// Takes something out of an account, which holds what comes in within `window`. Says how long
    /// its owner must be held back.
    pub fn take(&mut self, now: Mono, window: Duration, account: Account, amount: f64) -> Duration {
        let mut purse = self.purse(now, window, Some(account));
        purse.take(amount);
        let owed = purse.owed();
        self.put(purse);
        owed
    }

    /// Whether an account in debt may spend `amount` without waiting first. It may up to one
    /// window's worth, and again when the debt that includes this is paid. The amount is still to
    /// be taken.
    pub(crate) fn advance(
        &mut self,
        now: Mono,
        window: Duration,
        account: Account,
        amount: f64,
    ) -> bool {
        let key = (account.limit, account.owner.clone());
        let mut purse = self.purse(now, window, Some(account));
        let owed = purse.owed();
        let (paid, used) = self.advances.entry(key).or_insert((now, Duration::ZERO));
        // The quota may have been raised.
        *paid = (*paid).min(now + owed);
        if *paid <= now {
            *used = Duration::ZERO;
        }
        if *used >= window {
            return false;
        }
        purse.take(amount);
        (*paid, *used) = (now + purse.owed(), *used + purse.owed().saturating_sub(owed));
        true
    }

    /// An account, for somebody who will [`Meters::put`] it back.
    pub fn purse(&mut self, now: Mono, window: Duration, account: Option<Account>) -> Purse {
        let full = account.as_ref().and_then(|Account { limit, owner, rate }| {
            let (full, old_rate) = self.full.get_mut(&(*limit, owner.clone()))?;
            // A raised quota pays an old debt sooner.
            if rate > old_rate && *full > now {
                *full = now + (*full - now).mul_f64(*old_rate / rate);
                *old_rate = *rate;
            }
            Some(*full)
        });
        Purse { account, full: full.unwrap_or(now).max(now), now, window }
    }

    /// Keeps what is left of an account.
    pub fn put(&mut self, purse: Purse) {
        let Some(Account { limit, owner, rate }) = purse.account else { return };
        if purse.full <= purse.now {
            return;
        }
        if self.full.len() >= self.look.max(LOOK_MIN) {
            self.full.retain(|_, (full, _)| *full > purse.now);
            self.advances.retain(|_, (paid, _)| *paid > purse.now);
            self.look = 2 * self.full.len();
        }
        self.full.insert((limit, owner), (purse.full, rate));
    }
}

/// A time as answers say it, in whole ms; a little is not nothing.
pub fn ms(time: Duration) -> i32 {
    i32::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX)
}

/// An account while somebody takes out of it.
#[derive(Clone, Debug)]
pub struct Purse {
    /// None has no end.
    account: Option<Account>,
    full: Mono,
    now: Mono,
    window: Duration,
}

impl Purse {
    /// Takes something out, also if there is too little.
    pub fn take(&mut self, amount: f64) {
        if let Some(Account { rate, .. }) = self.account {
            let time = Duration::from_secs_f64((amount / rate).clamp(0.0, SECONDS_MAX));
            self.full = self.full + time;
        }
    }

    /// The same in ms, as answers say it.
    pub fn owed_ms(&self) -> i32 {
        ms(self.owed())
    }

    /// How long it takes until nothing is owed any more.
    pub fn owed(&self) -> Duration {
        (self.full - self.now).saturating_sub(self.window)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Name;
    use super::*;

    #[test]
    fn who_takes_too_much_is_held_back_until_his_rate_is_kept() {
        let second = Duration::from_secs(1);
        let account = |name: &str, rate| {
            let owner = Entity { user: Some(Name::Is(name.into())), ..Entity::default() };
            Account { limit: Limit::Produced, owner, rate }
        };
        let mut meters = Meters::default();
        let mut take = |s: u64, name: &str, amount: f64| {
            meters.take(Mono(0) + s as u32 * second, 10 * second, account(name, 100.0), amount)
        };
        assert_eq!(take(0, "a", 1000.0), Duration::ZERO, "what comes in within the window");
        assert_eq!(take(0, "a", 100.0), second);
        assert_eq!(take(0, "b", 100.0), Duration::ZERO, "others pay for themselves");
        assert_eq!(take(1, "a", 50.0), second / 2);
        assert_eq!(take(100, "a", 1200.0), 2 * second, "no more is saved than the window has");
        assert_eq!(take(100, "a", f64::MAX), Duration::from_secs_f64(SECONDS_MAX) + 2 * second);
        for n in 0..3 * LOOK_MIN as u64 {
            meters.take(Mono(0) + n as u32 * second, second, account(&n.to_string(), 1.0), 1.0);
        }
        assert!(meters.full.len() <= LOOK_MIN, "accounts that are full are kept");
    }
}

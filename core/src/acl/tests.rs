use super::*;
use proptest::prelude::*;

fn acl(who: &str, name: &str, operation: Operation, allows: bool) -> Acl {
    let (name, is_prefix) = match name.strip_suffix('+') {
        Some(begins) => (begins, true),
        None => (name, false),
    };
    Acl {
        principal: Principal::parse(who).expect("a principal"),
        pattern: Pattern { kind: Kind::Topic, is_prefix, name: name.into() },
        grant: Grant { host: ANY.into(), operation, allows },
    }
}

fn acls(all: &[(&str, &str, Operation, bool)]) -> Acls {
    let mut acls = Acls::default();
    for (who, name, operation, allows) in all {
        assert!(acls.add(&acl(who, name, *operation, *allows)));
    }
    acls
}

fn asker(principal: &Principal) -> Asker<'_> {
    Asker::new(principal, &[], "10.0.0.1".parse().ok())
}

#[track_caller]
fn may(acls: &Acls, who: &str, operation: Operation, name: &str, expected: bool) {
    let who = Principal::user(who);
    let found = Authorizer::default().allows(acls, asker(&who), operation, Kind::Topic, name);
    assert_eq!(found, expected, "{who} {operation:?} {name}");
}

use Operation::*;

#[test]
fn what_denies_outweighs_what_allows_and_nothing_is_allowed_by_itself() {
    let acls = acls(&[
        ("User:alice", "*", Read, true),
        ("User:alice", "secret-+", Read, false),
        ("User:*", "news", Every, true),
        ("User:bob", "news", Write, false),
    ]);
    may(&acls, "alice", Read, "orders", true);
    may(&acls, "alice", Write, "orders", false);
    may(&acls, "alice", Read, "secret-plans", false);
    may(&acls, "alice", Read, "secret", true);
    may(&acls, "bob", Read, "orders", false);
    may(&acls, "bob", Read, "news", true);
    may(&acls, "bob", Write, "news", false);
}

#[test]
fn whoever_may_read_or_write_may_see_and_who_may_not_read_may_still() {
    let acls = acls(&[
        ("User:alice", "a", Write, true),
        ("User:alice", "b", AlterConfigs, true),
        ("User:alice", "c", Describe, true),
        ("User:alice", "c", Read, false),
    ]);
    may(&acls, "alice", Describe, "a", true);
    may(&acls, "alice", Describe, "b", false);
    may(&acls, "alice", DescribeConfigs, "b", true);
    may(&acls, "alice", Describe, "c", true);
}

#[test]
fn an_entry_may_speak_of_one_address() {
    for spelling in ["10.0.0.1", "::ffff:10.0.0.1"] {
        let mut acls = Acls::default();
        let mut own = acl("User:alice", "a", Read, true);
        own.grant.host = spelling.into();
        acls.add(&own);
        let ask = |host: &str| {
            let alice = Principal::user("alice");
            let asker = Asker { host: host.parse().ok(), ..asker(&alice) };
            Authorizer::default().allows(&acls, asker, Read, Kind::Topic, "a")
        };
        assert!(ask("10.0.0.1") && ask("::ffff:10.0.0.1") && !ask("10.0.0.2") && !ask("nowhere"));
    }
}

fn from_host(host: &str, allows: bool) -> Acl {
    let mut entry = acl("User:alice", "a", Read, allows);
    entry.grant.host = host.into();
    entry
}

fn reads_from(entries: &[Acl], client: &str, level: u16) -> bool {
    let (mut acls, alice) = (Acls::default(), Principal::user("alice"));
    entries.iter().for_each(|entry| assert!(acls.add(entry)));
    acls.set_level(FeatureLevel(level));
    let asker = Asker { host: client.parse().ok(), ..asker(&alice) };
    let may = Authorizer::default().allows(&acls, asker, Read, Kind::Topic, "a");
    assert_eq!(may, Authorizer::default().allows_some(&acls, asker, Read, Kind::Topic));
    may
}

#[test]
fn subnets_match_from_their_feature_level_and_an_unknown_address_gains_nothing() {
    for (host, inside, outside) in [
        ("10.1.0.0/16", "10.1.0.0", "10.0.255.255"),
        ("10.1.2.3/16", "10.1.255.255", "10.2.0.0"),
        ("10.1.2.3/32", "::ffff:10.1.2.3", "10.1.2.2"),
        ("0.0.0.0/0", "255.255.255.255", "::1"),
        ("::/0", "::1", "::ffff:10.0.0.1"),
        ("2001:DB8::/33", "2001:db8:7fff::1", "2001:db8:8000::"),
        ("::ffff:10.0.0.0/104", "10.9.9.9", "11.0.0.0"),
        ("2001:0DB8:0:0:0:0:0:1", "2001:db8::1", "2001:db8::2"),
    ] {
        let allow = [from_host(host, true)];
        let deny = [from_host(ANY, true), from_host(host, false)];
        let both =
            |client, level| (reads_from(&allow, client, level), reads_from(&deny, client, level));
        assert_eq!(both(inside, 5), (true, false), "{host}");
        assert_eq!(both(outside, 5), (false, true), "{host}");
        assert_eq!(both("unknown", 5), (false, false), "{host}");
        assert_eq!(both(inside, 4), (!host.contains('/'), host.contains('/')), "{host}");
    }
}

#[test]
fn a_deny_entry_that_cannot_apply_is_refused() {
    let refusal = |entry: Acl| entry.refusal(FeatureLevel::ACL_SUBNETS);
    for host in ["gateway", "10.*", "10.0.0.0/33", "::/129", "010.0.0.0/8", "fe80::1%eth0", " ::1"]
    {
        assert_eq!(refusal(from_host(host, false)), Some(Flaw::Host), "{host}");
        assert_eq!(refusal(from_host(host, true)).is_some(), host.contains('/'), "{host}");
    }
    assert_eq!(refusal(acl("user:alice", "a", Read, false)), Some(Flaw::Principal));
    for name in ["orders.*", "*+"] {
        assert_eq!(refusal(acl("User:alice", name, Read, false)), Some(Flaw::TopicName));
    }
    assert_eq!(refusal(acl("User:*", "*", Read, false)), None);
}

#[test]
fn super_users_may_everything_and_others_what_nobody_speaks_of_if_so_set() {
    let acls = acls(&[("User:alice", "a+", Read, true)]);
    let super_users = [Principal::user("root")].into();
    let authorizer = Authorizer { super_users, allows_without_acl: true };
    let may = |who: &str, name: &str| {
        authorizer.allows(&acls, asker(&Principal::user(who)), Write, Kind::Topic, name)
    };
    assert!(may("root", "apples") && !may("bob", "apples") && may("bob", "pears"));
}

#[test]
fn some_topic_may_be_written_unless_every_permission_is_outweighed() {
    let some = |all: &[(&str, &str, Operation, bool)]| {
        let alice = Principal::user("alice");
        Authorizer::default().allows_some(&acls(all), asker(&alice), Write, Kind::Topic)
    };
    assert!(!some(&[]));
    assert!(some(&[("User:alice", "a", Write, true)]));
    assert!(!some(&[("User:alice", "a", Read, true)]));
    assert!(!some(&[("User:alice", "a", Write, true), ("User:*", "*", Write, false)]));
    assert!(!some(&[("User:alice", "ab", Write, true), ("User:alice", "a+", Write, false)]));
    assert!(some(&[("User:alice", "a+", Write, true), ("User:alice", "ab", Write, false)]));
    assert!(some(&[("User:alice", "*", Write, true), ("User:alice", "a", Write, false)]));
}

/// Names and patterns that often cover each other.
fn name() -> impl Strategy<Value = String> {
    prop::collection::vec(prop::sample::select(vec!['a', 'b', 'ä', 'ö']), 1..5)
        .prop_map(|chars| chars.into_iter().collect())
}

proptest! {
    #[test]
    fn the_patterns_that_cover_a_name_are_found_as_by_looking_at_all(
        all in prop::collection::btree_set((name(), any::<bool>()), 0..30),
        asked in name(),
    ) {
        let mut patterns = Patterns::<usize>::default();
        let kind = Kind::Group;
        for (name, is_prefix) in &all {
            let pattern = Pattern { kind, is_prefix: *is_prefix, name: name.clone() };
            *patterns.entry(&pattern) = name.len();
        }
        let covers = |(name, is_prefix): &&(String, bool)| match is_prefix {
            true => asked.starts_with(name.as_str()),
            false => asked == *name,
        };
        let mut expected: Vec<usize> = all.iter().filter(covers).map(|(n, _)| n.len()).collect();
        let mut found: Vec<usize> = patterns.covering(kind, &asked).copied().collect();
        expected.sort_unstable();
        found.sort_unstable();
        prop_assert_eq!(found, expected);
        prop_assert_eq!(patterns.covering(Kind::Topic, &asked).count(), 0);
    }

    #[test]
    fn what_is_removed_leaves_nothing(
        all in prop::collection::vec((0..3u8, name(), any::<bool>()), 0..20),
    ) {
        let entry = |(who, name, allows): &(u8, String, bool)| {
            acl(&format!("User:{who}"), &format!("{name}+"), Read, *allows)
        };
        let mut acls = Acls::default();
        let added: Vec<Acl> = all.iter().map(entry).filter(|acl| acls.add(acl)).collect();
        prop_assert_eq!(acls.iter().count(), added.len());
        prop_assert!(added.iter().all(|acl| acls.contains(acl) && !acls.clone().add(acl)));
        prop_assert!(added.iter().all(|acl| acls.remove(acl) && !acls.remove(acl)));
        prop_assert_eq!(acls, Acls::default());
    }
}

#[test]
fn a_group_allows_denies_and_makes_super_users() {
    let entries = [("Group:dev", "a+", Write, true), ("Group:interns", "a+", Write, false)];
    let (acls, user) = (acls(&entries), Principal::user("dev"));
    let super_users = Authorizer::super_users("Group:ops").unwrap();
    let authorizer = Authorizer { super_users, allows_without_acl: false };
    for (names, is_allowed, reason) in [
        ("", false, Reason::NoEntry),
        ("dev", true, Reason::Entry(acl("Group:dev", "a+", Write, true))),
        ("dev interns", false, Reason::Entry(acl("Group:interns", "a+", Write, false))),
        ("interns ops", true, Reason::SuperUser(Principal::parse("Group:ops").unwrap())),
    ] {
        let groups = crate::auth::Groups::new(names.split_whitespace());
        let asker = Asker::new(&user, &groups, None);
        assert_eq!(
            authorizer.explain(&acls, asker, Write, Kind::Topic, "ab"),
            (is_allowed, reason)
        );
        assert_eq!(authorizer.allows_some(&acls, asker, Write, Kind::Topic), is_allowed);
    }
    let refusal = |who, level| acl(who, "a", Read, false).refusal(FeatureLevel(level));
    assert_eq!((refusal("Group:dev", 4), refusal("Group:dev", 5)), (Some(Flaw::Level), None));
    assert_eq!(refusal("Group:*", 5), Some(Flaw::Principal));
}

#[test]
fn an_http_callers_address_only_narrows_access() {
    let (mut acls, alice) = (Acls::default(), Principal::user("alice"));
    acls.set_level(FeatureLevel::ACL_SUBNETS);
    for (host, allows) in [("10.0.0.0/8", true), ("10.0.0.9", false)] {
        let grant = Grant { host: host.into(), operation: Write, allows };
        acls.add(&Acl { grant, ..acl("User:alice", "a", Write, allows) });
    }
    let authorizer = Authorizer { allows_without_acl: true, ..Authorizer::default() };
    for (other, is_allowed) in [("10.0.0.2", true), ("10.0.0.9", false), ("192.0.2.1", false)] {
        for (host, origin) in [("10.0.0.1", other), (other, "10.0.0.1")] {
            let asker =
                Asker { host: host.parse().ok(), origin: origin.parse().ok(), ..asker(&alice) };
            assert_eq!(authorizer.allows(&acls, asker, Write, Kind::Topic, "a"), is_allowed);
        }
    }
}

//! The operator's commands. Each is safe to repeat.

use super::entries::{in_phase, of_mirror, of_topic, put_all};
use super::selector::{Selector, select};
use super::{Director, takeover};
use crate::base::commands::CommandError;
use crate::base::mirror::{CREDENTIALS_BYTES_MAX, MirrorCommand, MirrorReply, Phase, Without};
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::{Mirror, MirrorChange, MirrorTopic};
use crate::metadata::{Metadata, MetadataRecord};
use crate::mirror::keyring::Keyring;
use crate::mirror::port::Port;
use bytes::Bytes;
use sordini_wire::error::ErrorCode;

const MIRRORS_MAX: usize = 32;
const NAME_LEN_MAX: usize = 64;
const SOURCE_BYTES_MAX: usize = 4096;
/// The pattern of a start that names none.
const ALL: &str = ".*";

/// The topics that a command has changed, or why it was refused.
type Changed = Result<Vec<String>, CommandError>;

impl Director {
    pub(in crate::mirror) fn command(
        &mut self,
        port: &mut Port,
        admin: &mut Admin<'_>,
        keyring: &mut Keyring,
        command: MirrorCommand,
        credentials: Option<(u64, Bytes)>,
    ) -> Result<MirrorReply, CommandError> {
        use MirrorCommand::*;
        if credentials.as_ref().is_some_and(|(_, bytes)| bytes.len() > CREDENTIALS_BYTES_MAX) {
            return Err(
                format!("the source's properties exceed {CREDENTIALS_BYTES_MAX} bytes").into()
            );
        }
        if let Some(name) = command.mirror().filter(|_| !matches!(command, Create { .. })) {
            find(admin.metadata(), name).map_err(CommandError::not_found)?;
        }
        let id = credentials.as_ref().map(|(id, _)| *id);
        let (name, changed) = match command {
            Stop { name, patterns, is_forced, timeout_ms, confirmed } => {
                return Ok(self.stop(
                    port,
                    admin,
                    &name,
                    &patterns,
                    (is_forced, timeout_ms),
                    &confirmed,
                )?);
            }
            Fence { topics, by, attempt } => {
                return Ok(takeover::fence(admin, &topics, &by, attempt)?);
            }
            Unfence { topics, by, attempt } => {
                let topics = takeover::unfence(admin, &topics, &by, attempt)?;
                return Ok(MirrorReply::Done { topics });
            }
            Create { name, source, throttle_bytes, without } => {
                let new = (source.as_str(), throttle_bytes, without);
                let changed = create(admin, &name, new, id);
                (name, changed)
            }
            Update { name, source, throttle_bytes } => {
                let changed = update(admin, &name, source, throttle_bytes, id);
                (name, changed)
            }
            Omit { name, without } => {
                let changed = omit(admin, &name, without);
                (name, changed)
            }
            AssumeOpen { name } => {
                self.duties.entry(name).or_default().assumes_open = true;
                return Ok(MirrorReply::Done { topics: Vec::new() });
            }
            Delete { name } => (String::new(), delete(admin, &name)),
            Start { name, patterns } => {
                let changed = start(admin, &name, patterns);
                (name, changed)
            }
            Pause { name, patterns } => (String::new(), pause(admin, &name, &patterns)),
            Resume { name, patterns, skips } => {
                let changed = resume(admin, &name, &patterns, skips);
                (name, changed)
            }
            Release { name, patterns } => (String::new(), release(admin, &name, &patterns)),
            Adopt { name, topics } => (String::new(), Ok(takeover::adopt(admin, &name, &topics)?)),
        };
        let topics = changed?;
        if let Some((id, properties)) = credentials {
            keyring.add(id, &properties);
            self.informed_at = Some(port.now());
        }
        // What it knows of the source may be for other settings.
        if let Some(duty) = self.duties.get_mut(&name) {
            duty.survey.restart(port);
        }
        Ok(MirrorReply::Done { topics })
    }
}

pub(super) fn find(metadata: &Metadata, name: &str) -> Result<Mirror, String> {
    metadata.mirrors().mirrors.get(name).cloned().ok_or_else(|| {
        let name: String = name.chars().take(NAME_LEN_MAX).collect();
        format!("there is no mirror {name:?}: `sordini mirror describe` lists them")
    })
}

/// The addresses without spaces.
fn checked_source(source: &str) -> Result<String, String> {
    let is_address = |address: &str| {
        address.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty()
                && host.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_:[]%".contains(&b))
                && port.parse::<u16>().is_ok_and(|port| port > 0)
        })
    };
    let addresses: Vec<&str> = source.split(',').map(str::trim).collect();
    match source.len() <= SOURCE_BYTES_MAX && addresses.iter().all(|one| is_address(one)) {
        true => Ok(addresses.join(",")),
        false => Err("the source must be a list of HOST:PORT, separated by commas".into()),
    }
}

fn create(
    admin: &mut Admin<'_>,
    name: &str,
    (source, throttle_bytes, without): (&str, u64, Without),
    credentials: Option<u64>,
) -> Changed {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=NAME_LEN_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(format!(
            "a mirror's name has 1 to {NAME_LEN_MAX} letters, digits, '.', '_' or '-'"
        )
        .into());
    }
    let (source, mirrors) = (checked_source(source)?, &admin.metadata().mirrors().mirrors);
    let mirror = match mirrors.get(name) {
        Some(known)
            if (&known.source, known.throttle_bytes, known.without)
                == (&source, throttle_bytes, without) =>
        {
            Mirror { credentials: credentials.or(known.credentials), ..known.clone() }
        }
        Some(_) => {
            let why = format!("the mirror {name} exists: change it with `sordini mirror update`");
            return Err(CommandError::new(ErrorCode::DUPLICATE_RESOURCE, why));
        }
        None if mirrors.len() >= MIRRORS_MAX => {
            let why = format!("a cluster has at most {MIRRORS_MAX} mirrors: delete one");
            return Err(CommandError::new(ErrorCode::POLICY_VIOLATION, why));
        }
        None => Mirror { source, credentials, throttle_bytes, without, ..Mirror::default() },
    };
    put_all(admin, vec![of_mirror(name, mirror)])?;
    Ok(Vec::new())
}

fn update(
    admin: &mut Admin<'_>,
    name: &str,
    source: Option<String>,
    throttle_bytes: Option<u64>,
    credentials: Option<u64>,
) -> Changed {
    let mut mirror = find(admin.metadata(), name)?;
    if let Some(source) = source {
        let source = checked_source(&source)?;
        // Otherwise whoever may alter the cluster could have the password sent anywhere.
        if source != mirror.source && mirror.credentials.is_some() && credentials.is_none() {
            return Err(
                "credentials are not sent to a new address: give --source-config again".into()
            );
        }
        mirror.source = source;
    }
    mirror.throttle_bytes = throttle_bytes.unwrap_or(mirror.throttle_bytes);
    mirror.credentials = credentials.or(mirror.credentials);
    put_all(admin, vec![of_mirror(name, mirror)])?;
    Ok(Vec::new())
}

fn omit(admin: &mut Admin<'_>, name: &str, without: Without) -> Changed {
    let mirror = Mirror { without, ..find(admin.metadata(), name)? };
    put_all(admin, vec![of_mirror(name, mirror)])?;
    Ok(Vec::new())
}

fn delete(admin: &mut Admin<'_>, name: &str) -> Changed {
    find(admin.metadata(), name)?;
    let all = select(admin.metadata(), name, &[])?;
    let copies = all.iter().filter(|(_, entry)| entry.phase.is_copy()).count();
    if copies > 0 {
        let why = format!(
            "{copies} topics are still read-only copies: cut over with `sordini mirror stop {name}`, \
             or pause the mirror and delete them"
        );
        return Err(CommandError::new(ErrorCode::POLICY_VIOLATION, why));
    }
    let topics = all.iter().map(|(topic, _)| topic.name.to_string()).collect();
    put_all(admin, vec![MirrorChange::Mirror { name: name.into(), mirror: None }.into()])?;
    Ok(topics)
}

fn start(admin: &mut Admin<'_>, name: &str, mut patterns: Vec<String>) -> Changed {
    let mut mirror = find(admin.metadata(), name)?;
    if patterns.is_empty() {
        patterns.push(ALL.into());
    }
    let mut selector = Selector::new(&patterns)?;
    mirror.finished.retain(|topic| selector.matches(topic) != Ok(true));
    for pattern in patterns {
        if !mirror.patterns.contains(&pattern) {
            mirror.patterns.push(pattern);
        }
    }
    Selector::new(&mirror.patterns)?;
    mirror.is_paused = false;
    put_all(admin, vec![of_mirror(name, mirror)])?;
    Ok(Vec::new())
}

/// Changes a mirror, and the entries of its topics that match.
fn change_topics(
    admin: &mut Admin<'_>,
    (name, mirror): (&str, Mirror),
    patterns: &[String],
    change: impl Fn(&MirrorTopic) -> Option<MirrorTopic>,
) -> Changed {
    let metadata = admin.metadata();
    let selected = select(metadata, name, patterns)?;
    if selected.is_empty() && !patterns.is_empty() {
        return Err(no_match(name).into());
    }
    let (mut records, mut topics): (Vec<MetadataRecord>, _) = (Vec::new(), Vec::new());
    for (topic, entry) in selected {
        if let Some(new) = change(entry) {
            let is_revised = new.phase.is_copy();
            records.push(of_topic(
                topic.id,
                if is_revised { in_phase(metadata, topic.id, &new, new.phase) } else { new },
            ));
            topics.push(topic.name.to_string());
        }
    }
    records.push(of_mirror(name, mirror));
    put_all(admin, records)?;
    Ok(topics)
}

pub(super) fn no_match(name: &str) -> String {
    format!(
        "no copy of the mirror {name} matches. Patterns are regular expressions for whole names; \
         `sordini mirror describe {name}` lists the topics"
    )
}

fn pause(admin: &mut Admin<'_>, name: &str, patterns: &[String]) -> Changed {
    let (mut mirror, since_ms) = (find(admin.metadata(), name)?, admin.now.wall.0);
    mirror.is_paused |= patterns.is_empty();
    change_topics(admin, (name, mirror), patterns, |entry| {
        let is_running = matches!(entry.phase, Phase::Mirroring | Phase::Paused);
        is_running.then(|| MirrorTopic { phase: Phase::Paused, since_ms, ..entry.clone() })
    })
}

fn resume(admin: &mut Admin<'_>, name: &str, patterns: &[String], may_skip: bool) -> Changed {
    let (mut mirror, since_ms) = (find(admin.metadata(), name)?, admin.now.wall.0);
    mirror.is_paused &= !patterns.is_empty();
    change_topics(admin, (name, mirror), patterns, |entry| {
        let (phase, failures) = (Phase::Mirroring, Vec::new());
        let is_running = matches!(entry.phase, Phase::Mirroring | Phase::Paused);
        is_running.then(|| MirrorTopic { phase, since_ms, failures, may_skip, ..entry.clone() })
    })
}

fn release(admin: &mut Admin<'_>, name: &str, patterns: &[String]) -> Changed {
    let mut mirror = find(admin.metadata(), name)?;
    mirror.patterns.retain(|pattern| !patterns.is_empty() && !patterns.contains(pattern));
    change_topics(admin, (name, mirror), patterns, |entry| {
        (entry.phase == Phase::Stopped).then(|| MirrorTopic {
            is_watched: false,
            strays: 0,
            ..entry.clone()
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_a_list_of_addresses_without_a_password() {
        assert_eq!(checked_source("a.b:1, [::1]:9092").as_deref(), Ok("a.b:1,[::1]:9092"));
        for wrong in ["", "a", "a:0", "a:65536", "a:1,", ":1", "user:secret@a:1", "SSL://a:1"] {
            assert!(checked_source(wrong).is_err_and(|why| !why.contains("secret")), "{wrong}");
        }
    }
}

//! Which HTTP server a command uses, and whether the default profile's login may go there.

use super::{PREFIX, Registry, RegistryArg, URL, URL_VARIABLE, urls};
use crate::connect::{BROKER_VARIABLE, CONFIG_VARIABLE, ClientArgs, bootstrap, variable};
use crate::output::warn;
use crate::{confirm, profile};
use anyhow::{Context, Result};
use sordini_client::client_properties::{self, Properties};
use std::time::Duration;
use ureq::http::Uri;

impl RegistryArg {
    /// Reads the settings; nothing is sent yet.
    pub fn open(&self, client: &ClientArgs, names_brokers: bool) -> Result<Registry> {
        let given = self.registry.clone().or_else(|| client.given(URL));
        let ambient = variable(URL_VARIABLE).filter(|_| given.is_none() && !client.has_profile());
        let (named, in_use) = (given.as_ref().or(ambient.as_ref()), client.profile(names_brokers));
        let is_default = in_use.is_some() && client.chosen_profile().is_none();
        let all = match (named, &in_use) {
            (Some(text), Some(name)) if is_default => with_default(client, name, text)?,
            (_, Some(name)) if !is_default && given.is_none() && !client.has_profile() => {
                with_variables(client, name, ambient.as_ref())?
            }
            _ => client.merged(names_brokers)?,
        };
        let text = named.or(all.get(URL)).with_context(|| match &in_use {
            Some(name) => format!(
                "no schema registry is known to the profile {name}; add --registry URL, here or to \
                 `sordini profile set {name}`"
            ),
            None => "no schema registry is known; give the --http address of a node as --registry \
                     URL, or set SORDINI_REGISTRY"
                .to_owned(),
        })?;
        let registry = Registry::new(text, &all, client.timeout())?;
        if is_default && named.is_none() && variable(BROKER_VARIABLE).is_some() {
            warn(&format!("{BROKER_VARIABLE} names no registry; the default profile has {text}"));
        } else if in_use.is_none()
            && given.is_none()
            && let Some(why) = client.overridden_default(&[URL_VARIABLE, CONFIG_VARIABLE])
        {
            warn(&format!("{why}, so this command uses {text}"));
        }
        confirm::name_server(text.clone());
        Ok(registry)
    }
}

impl Registry {
    /// The HTTP server of a node. `hosts` are those of the cluster that `client` has logged in to.
    pub fn of_node(
        url: &str,
        hosts: &[String],
        client: &ClientArgs,
        names_brokers: bool,
    ) -> Result<Registry> {
        let default = client.profile(names_brokers).filter(|_| client.chosen_profile().is_none());
        let all = match default {
            Some(name) if !are_on(&urls(url)?, hosts) => with_default(client, &name, url)?,
            _ => client.merged(names_brokers)?,
        };
        Registry::new(url, &all, Duration::ZERO)
    }
}

/// The properties for URLs that were named beside the default profile. Only its own URLs get its
/// login, and only its own hosts its CA, which would replace the system's.
fn with_default(client: &ClientArgs, name: &str, text: &str) -> Result<Properties> {
    // A default that cannot be read must not block a command that does not need it.
    let (uris, mut all) = (urls(text)?, profile::load(name).unwrap_or_default());
    if !has_urls(&all, &uris) {
        let hosts = Vec::from_iter(own_urls(&all).iter().map(host).chain(broker_hosts(&all)));
        let is_known = are_on(&uris, &hosts);
        let is_trust = |key: &str| key.starts_with("ssl.ca.") || key.starts_with("ssl.truststore.");
        all.retain(|key, _| is_known && is_trust(key.strip_prefix(PREFIX).unwrap_or(key)));
        let what = if is_known { "login" } else { "login and CA" };
        warn(&format!(
            "{text} is not the registry of the default profile; add --profile {name} to use that \
             profile's {what}"
        ));
    }
    client_properties::merge(&mut all, &client.merged(true)?);
    Ok(all)
}

/// The properties for `SORDINI_PROFILE`, whose registry other variables may replace. Its login
/// follows only to its brokers' hosts, unless it names no server at all.
fn with_variables(client: &ClientArgs, name: &str, ambient: Option<&String>) -> Result<Properties> {
    let (saved, mut all) = (profile::load(name)?, client.merged(true)?);
    let why = match ambient {
        Some(_) => Some(format!("{URL_VARIABLE} overrides the profile {name}")),
        None => client.overridden_profile(name, None)?,
    };
    let Some((why, text)) = why.zip(ambient.or(all.get(URL)).cloned()) else { return Ok(all) };
    let (uris, own, mut hosts) = (urls(&text)?, own_urls(&saved), broker_hosts(&saved));
    if has_urls(&saved, &uris) {
        return Ok(all);
    }
    warn(&format!("{why}, so this command uses {text}"));
    let is_bound = !own.is_empty() || !hosts.is_empty();
    // Another port beside its registry may be another cluster.
    hosts.retain(|known| own.iter().all(|uri| host(uri) != *known));
    let login = client.inherited_login(name, &all)?;
    if is_bound && !are_on(&uris, &hosts) && !login.is_empty() {
        all.retain(|key, _| !login.contains(key));
        warn("the profile's login is not sent there; to send it, give the URL as --registry");
    }
    Ok(all)
}

fn broker_hosts(all: &Properties) -> Vec<String> {
    bootstrap(all).iter().flat_map(|own| own.brokers.iter()).map(|b| b.host.clone()).collect()
}

fn own_urls(all: &Properties) -> Vec<Uri> {
    all.get(URL).and_then(|text| urls(text).ok()).unwrap_or_default()
}

fn has_urls(all: &Properties, uris: &[Uri]) -> bool {
    let own = own_urls(all);
    uris.iter().all(|uri| own.contains(uri))
}

fn host(uri: &Uri) -> String {
    uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned()
}

fn are_on(uris: &[Uri], hosts: &[String]) -> bool {
    uris.iter().all(|uri| hosts.iter().any(|known| known.eq_ignore_ascii_case(&host(uri))))
}

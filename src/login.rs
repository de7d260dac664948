//! `sordini login` and `sordini logout`: a person's OAuth login, kept beside a profile.

use crate::connect::{self, PROFILE_VARIABLE};
use crate::output::{remark, visible, warn};
use crate::profile;
use crate::topic::pair;
use anyhow::{Context, Result, ensure};
use clap::Args;
use sordini_client::oauth::{self, CLIENT_ID, DeviceLogin, ISSUER, SCOPE, SESSION, TOKEN_ENDPOINT};

/// The profile of a login.
#[derive(Args, Debug)]
pub struct ProfileArg {
    /// The profile that has the login [default: $SORDINI_PROFILE, or that of `sordini profile use`]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
}

impl ProfileArg {
    fn name(self) -> Result<String> {
        let chosen = self.profile.or_else(|| connect::variable(PROFILE_VARIABLE));
        chosen.or_else(profile::default_name).context(
            "a login needs a profile; create one with `sordini profile set`, and add --profile",
        )
    }
}

/// `sordini login`
#[derive(Args, Debug)]
pub struct LoginArgs {
    #[command(flatten)]
    target: ProfileArg,
    /// The identity provider's issuer URL [default: the profile's]
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// A client of the provider that may use the device flow [default: the profile's]
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Scopes, separated by spaces [default: the profile's, or 'openid offline_access']
    #[arg(long, value_name = "SCOPES")]
    scope: Option<String>,
    /// A further parameter for the provider, such as audience=kafka; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    parameter: Vec<(String, String)>,
}

/// Runs the device flow. The profile changes only if that succeeds.
pub fn log_in(args: LoginArgs) -> Result<()> {
    let name = args.target.name()?;
    let mut all = profile::load(&name)?;
    let of_address = connect::bootstrap(&all).and_then(|bootstrap| bootstrap.protocol);
    let protocol = all.get("security.protocol").map(String::as_str).or(of_address);
    ensure!(
        protocol.is_some_and(|protocol| protocol.to_uppercase().starts_with("SASL_")),
        "the profile {name} does not use SASL; run `sordini profile set {name} --broker \
         SASL_SSL://HOST:PORT`"
    );
    ensure!(
        !all.contains_key(TOKEN_ENDPOINT),
        "the profile {name} obtains tokens by itself; use another, or run `sordini profile set \
         {name} --unset {TOKEN_ENDPOINT}`"
    );
    let changes = [
        ("sasl.mechanism", Some("OAUTHBEARER".to_owned())),
        (SESSION, Some(profile::session_path(&name)?)),
        (ISSUER, args.issuer),
        (CLIENT_ID, args.client_id),
        (SCOPE, args.scope),
    ];
    let changes = changes.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let changes = Vec::from_iter(changes);
    all.extend(changes.clone());
    ensure!(
        all.contains_key(ISSUER) && all.keys().any(|key| key.ends_with(".client.id")),
        "the first login of a profile needs --issuer and --client-id"
    );
    let login = DeviceLogin::start(&all, &args.parameter).context("cannot log in")?;
    let (url, code) = (visible(login.url()), visible(login.code()));
    remark(false, &format!("open {url} and confirm the code {code}\n"))?;
    if !login.finish().context("cannot log in")? {
        warn("the provider gave no refresh token, so this login ends soon; check --scope");
    }
    // The user may have changed the profile while this waited.
    let mut all = profile::load(&name)?;
    all.extend(changes);
    profile::save(&name, &all)?;
    remark(false, &format!("logged in with the profile {name}\n"))
}

/// Ends the login of a profile.
pub fn log_out(target: ProfileArg) -> Result<()> {
    let name = target.name()?;
    let said = match oauth::log_out(&profile::load(&name)?)? {
        true => format!("logged out of the profile {name}\n"),
        false => format!("the profile {name} has no login\n"),
    };
    remark(false, &said)
}

pub const EXAMPLES: &str = "\
Examples:
  sordini profile set prod --broker SASL_SSL://kafka.example:9092
  sordini login --profile prod --issuer https://login.example --client-id cli
  sordini topic list --profile prod
  sordini logout --profile prod

The browser may be on any machine. Commands renew the tokens, which are kept beside the profile
with the mode 600. The profile's https.ca.location names a private CA of the provider.";

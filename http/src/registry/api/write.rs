//! The routes that write to the topic.

use super::Scene;
use super::read::config;
use super::route::{Call, Change, Purpose, Route};
use crate::caller::Operation;
use crate::error::ApiError;
use crate::registry::operations::{
    config_changes, delete_config, delete_subject, delete_version, register, set_config, set_mode,
    subject_unknown,
};
use crate::registry::record::Record;
use crate::registry::state::settings::{DEFAULT_MODE, LEVEL};
use crate::registry::subject::GLOBAL;
use crate::registry::{Session, Store, access};
use crate::request::ApiResponse;
use serde_json::{Value, json};

/// Makes the change that a request asks for. Blocks.
pub fn serve(store: &Store, call: &Call) -> Result<ApiResponse, ApiError> {
    match &call.route {
        Route::Submit(subject, Purpose::Register(None)) => {
            let (languages, submitted) =
                (&Session::new(store, &call.request.caller), call.schema()?);
            store.change_by(&call.request.caller, |state| {
                let subject = state.canonical(subject);
                let (records, entry) = register(languages, state, &subject, &submitted)?;
                let scene = Scene { call, languages, state, is_current: true };
                Ok((records, scene.registered(&entry)?))
            })
        }
        Route::Change(change) => apply(store, call, change).map(ApiResponse::from),
        Route::Read(_) | Route::Submit(..) => Err(call.request.unknown()),
    }
}

fn apply(store: &Store, call: &Call, change: &Change) -> Result<Value, ApiError> {
    let request = &call.request;
    let permanent = request.has("permanent");
    let must_exist = |scope: &str, is_set: bool| match is_set || ["", GLOBAL].contains(&scope) {
        true => Ok(()),
        false => Err(subject_unknown(scope)),
    };
    Ok(match change {
        Change::DeleteSubject(subject) => {
            json!(store.change_by(&request.caller, |state| delete_subject(
                state,
                &state.canonical(subject),
                permanent
            ))?)
        }
        Change::DeleteVersion(subject, version) => store
            .change_by(&request.caller, |state| {
                delete_version(state, &state.canonical(subject), version, permanent)
            })?
            .into(),
        Change::SetConfig(scope) => {
            let changes = config_changes(request.body()?)?;
            store.change_by(&request.caller, |state| {
                set_config(state, &state.canonical(scope), &changes)
            })?;
            let set = changes.into_iter().filter(|(_, value)| !value.is_null());
            set.map(|(name, value)| (name.replace(LEVEL, "compatibility"), value)).collect()
        }
        Change::DeleteConfig(scope) => store.change_by(&request.caller, |state| {
            let scope = state.canonical(scope);
            must_exist(&scope, state.config(&scope).is_some())?;
            Ok((delete_config(state, &scope)?.0, config(state, &scope, false)))
        })?,
        Change::SetMode(scope) => {
            let body = request.body::<Value>()?;
            let mode = body["mode"].as_str().unwrap_or_default().to_ascii_uppercase();
            if mode == "IMPORT" {
                access::require_import(&request.caller)?;
            }
            store.change_by(&request.caller, |state| {
                let scope = state.canonical(scope);
                let (records, ()) = set_mode(state, &scope, Some(&mode), request.has("force"))?;
                // IMPORT permanently deletes soft-deleted versions.
                for record in &records {
                    if let Record::Schema { subject, .. } = record {
                        access::require(&request.caller, Operation::Delete, subject)?;
                    }
                }
                Ok((records, json!({ "mode": mode })))
            })?
        }
        Change::DeleteMode(scope) => store.change_by(&request.caller, |state| {
            let scope = state.canonical(scope);
            must_exist(&scope, state.mode(&scope).is_some())?;
            let was = json!({ "mode": state.mode(&scope).unwrap_or(DEFAULT_MODE) });
            Ok((set_mode(state, &scope, None, true)?.0, was))
        })?,
    })
}

//! Follows a change of `storage`, which Kubernetes forbids in a StatefulSet.

use super::objects::{Claim, Object, StatefulSet, text};
use super::release::Release;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

/// A change of volumes that the API server has accepted in a dry run.
pub struct Growth {
    too_small: Vec<Claim>,
}

fn size(spec: &Value) -> &str {
    text(&spec["resources"]["requests"]["storage"])
}

fn request(release: &Release) -> Value {
    json!({ "spec": { "resources": release.wanted.claim()["resources"] } })
}

/// The bytes of a Kubernetes quantity.
fn bytes(quantity: &str) -> Result<u64> {
    let number = quantity.trim_end_matches(char::is_alphabetic);
    let unit = &quantity[number.len()..];
    let factor = |units: [&str; 7], base: f64| {
        units.iter().position(|known| *known == unit).map(|power| base.powi(power as i32))
    };
    let factor = factor(["", "k", "M", "G", "T", "P", "E"], 1000.0)
        .or(factor(["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"], 1024.0))
        .or((unit == "m").then_some(0.001));
    let bytes = number.parse::<f64>().ok().zip(factor).map(|(n, f)| (n * f).round() as u64);
    bytes.with_context(|| format!("storage.size: expected a size such as 20Gi, got {quantity:?}"))
}

pub fn plan(release: &Release, live: &StatefulSet, claims: &[Claim]) -> Result<Option<Growth>> {
    let (old, new) = (live.claim(), release.wanted.claim());
    let (class, wanted) = (&new["storageClassName"], bytes(size(new))?);
    let is_same_class = old["storageClassName"] == *class;
    if is_same_class && bytes(size(old))? == wanted {
        return Ok(None);
    }
    let mut too_small = Vec::new();
    for claim in claims.iter().filter(|claim| claim.is_bound()) {
        let (name, spec) = (claim.object.name(), &claim.object["spec"]);
        ensure!(
            is_same_class || class.is_null() || spec["storageClassName"] == *class,
            "a volume cannot change its class, and {name} has {}: restore storage.className",
            spec["storageClassName"]
        );
        let requested = bytes(size(spec))?;
        ensure!(
            requested <= wanted,
            "a volume cannot shrink: set storage.size to at least {}, which {name} has",
            size(spec)
        );
        let capacity = bytes(text(&claim.object["status"]["capacity"]["storage"])).unwrap_or(0);
        if requested.max(capacity) < wanted {
            let path = format!("{}?dryRun=All", claim.path());
            release.api.patch(&path, &request(release)).with_context(|| {
                format!(
                    "{name} cannot grow: set allowVolumeExpansion in its StorageClass, or keep \
                     storage.size={} and add replicas",
                    size(old)
                )
            })?;
            too_small.push(claim.clone());
        }
    }
    Ok(Some(Growth { too_small }))
}

impl Growth {
    pub fn carry_out(self, release: &Release) -> Result<()> {
        for claim in &self.too_small {
            eprintln!("growing {} to {}", claim.object.name(), size(release.wanted.claim()));
            release.api.patch(&claim.path(), &request(release))?;
        }
        release.replace_claim_template()?;
        // A claim that no volume has satisfied cannot be edited, and holds nothing.
        for claim in release.claims()?.iter().filter(|claim| !claim.is_bound()) {
            eprintln!("replacing {}, which has no volume", claim.object.name());
            release.delete_claim(claim)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantity_equals_its_canonical_form() {
        for (given, stored) in [("1.5Gi", "1536Mi"), ("2e9", "2G"), ("0.1Gi", "107374182400m")] {
            assert_eq!(bytes(given).unwrap(), bytes(stored).unwrap(), "{given}");
        }
        assert_eq!(bytes("20Gi").unwrap(), 20 << 30);
        assert!(["", "20GB", "Gi"].iter().all(|wrong| bytes(wrong).is_err()));
    }
}

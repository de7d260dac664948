//! Whatever a seeded sequence of requests registers is given back, also after a restart.

use super::{HTTP, ask, get, register};
use crate::broker::Broker;
use crate::shell::scratch;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        &all[(self.0 >> 33) as usize % all.len()]
    }

    fn schema(&mut self, kind: &str) -> Value {
        let (name, gap) = (self.pick(&["a", "b", "c"]), self.pick(&["", " ", "\n"]));
        let text = match kind {
            "AVRO" => format!(r#"{{"name":"E",{gap}"type":"enum","symbols":["z","{name}"]}}"#),
            "JSON" => format!(r#"{{"type":"number",{gap}"title":"{name}","minimum":0.10}}"#),
            _ => format!("syntax = \"proto3\";{gap} message M {{ int32 {name} = 1; }}"),
        };
        let metadata = [Value::Null, Value::Null, json!({ "properties": { "z": "1", "a": name } })];
        json!({ "schemaType": kind, "schema": text, "metadata": self.pick(&metadata) })
    }
}

#[test]
fn what_is_registered_is_found_by_text_id_and_version() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let (mut random, mut by_id) = (Random(41), BTreeMap::new());
    for _ in 0..120 {
        let (kind, context) =
            (random.pick(&["AVRO", "JSON", "PROTOBUF"]), random.pick(&["", ":.x:"]));
        let subject = format!("{context}{kind}");
        let (line, body) = match random.pick(&[0, 0, 0, 0, 1, 2, 3]) {
            0 => ("", random.schema(kind)),
            1 => (
                *random.pick(&["DELETE /subjects/S", "DELETE /subjects/S?permanent=true"]),
                json!({}),
            ),
            2 => (
                "PUT /config/S",
                json!({ "compatibility": "NONE", "normalize": random.pick(&[true, false]) }),
            ),
            _ => (
                "PUT /mode/S",
                json!({ "mode": random.pick(&["READWRITE", "READWRITE", "READONLY"]) }),
            ),
        };
        if !line.is_empty() {
            let (status, said) = ask(&broker, &line.replace("/S", &format!("/{subject}")), &body);
            assert!([200, 404, 422].contains(&status), "{line}: {said}");
            continue;
        }
        let (status, added) = register(&broker, &subject, &body);
        if status != 200 {
            assert!(added["error_code"] == 409 || added["error_code"] == 42205, "{added}");
            continue;
        }
        let path = format!("/subjects/{subject}");
        assert_eq!(ask(&broker, &format!("POST {path}"), &body).1, added);
        assert_eq!(get(&broker, &format!("{path}/versions/{}", added["version"])).1, added);
        let path = format!("/schemas/ids/{}?subject={context}", added["id"]);
        let stored = get(&broker, &path).1;
        assert_eq!(
            (&stored["schema"], &stored["metadata"]),
            (&added["schema"], &added["metadata"])
        );
        assert_eq!(*by_id.entry(path).or_insert(stored.clone()), stored, "an ID was reused");
    }
    assert!(by_id.len() > 15, "only {} schemas were accepted", by_id.len());
    let all = "/schemas?deleted=true&subjectPrefix=:*:";
    let before = get(&broker, all);
    broker.kill();
    assert_eq!(get(&Broker::start(dir.path(), &HTTP), all), before);
}

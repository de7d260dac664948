//! Well-formed requests from the wire tables: ordinary values, some replaced by boundary values.

use super::actor::tables;
use super::ordinary::{Ordinary, Place};
use crate::chance::Chance;
use bytes::Bytes;
use sordini_core::api::Row;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::{Uuid, Writer};
use sordini_wire::table::schema::{Struct, Type};

pub const LONGEST_STRING: usize = i16::MAX as usize;
/// The smallest journal file. Sizes around it reach the limit for one record.
const RECORD_BYTES: u64 = 1 << 20;
/// A request gets no further huge values beyond this size.
const REQUEST_BYTES: usize = 2 << 20;

/// How the items of a huge array differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fill {
    /// One ordinary item, again and again.
    Duplicates,
    /// Each has its own short names and numbers.
    Distinct,
    /// Distinct numbers, and the longest strings around the array.
    UnderLongNames,
}

/// One array of a request that is to be huge.
#[derive(Clone, Copy, Debug)]
pub struct Huge {
    /// Which, counted in wire order.
    pub array: usize,
    pub items: usize,
    pub fill: Fill,
}

/// Encodes one request.
pub struct Generator<'a> {
    pub ordinary: Ordinary<'a>,
    pub chance: &'a mut Chance,
    /// Of a thousand values, so many are boundary values.
    pub extremes: u64,
    pub topic_id: Uuid,
    /// Names that a string may get instead of its own.
    pub names: &'a [String],
    pub huge: Option<Huge>,
    /// The arrays so far.
    pub arrays: Vec<Place>,
    /// The index in a huge array of distinct items.
    pub item: Option<usize>,
}

impl Generator<'_> {
    /// A request with its header.
    pub fn request(&mut self, api: &Row, version: i16) -> Bytes {
        let client_id = match self.is_extreme() {
            true => self.extreme_string(),
            false => self.ordinary.actor.client_id.clone(),
        };
        let header = RequestHeader {
            request_api_key: api.key,
            request_api_version: version,
            client_id: Some(client_id.into()),
            ..RequestHeader::default()
        };
        let table = tables(api.key).0;
        let mut w = Writer::new();
        header.encode(&mut w, request_header_version(ApiKey(api.key), version).expect("served"));
        let at = Place { api: api.name, parent: "", field: "" };
        self.structure(&mut w, table.schema, at, (version, version >= table.flexible));
        w.finish_joined()
    }

    fn is_extreme(&mut self) -> bool {
        self.item.is_none() && self.chance.odds(self.extremes, 1000)
    }

    fn structure(&mut self, w: &mut Writer, schema: &Struct, at: Place, form: (i16, bool)) {
        let (version, flexible) = form;
        let place = |field| Place { api: at.api, parent: at.field, field };
        let fields = schema.fields.iter().filter(|field| field.versions.has(version));
        for field in fields.clone().filter(|field| field.tag.is_none()) {
            self.value(w, &field.kind, place(field.name), field.nullable.has(version), form);
        }
        if flexible {
            let tagged: Vec<_> = fields.filter(|f| f.tag.is_some() && self.is_extreme()).collect();
            w.uvarint(tagged.len() as u32);
            for field in tagged {
                w.uvarint(field.tag.expect("it is tagged"));
                let nullable = field.nullable.has(version);
                w.sized(|w| self.value(w, &field.kind, place(field.name), nullable, form));
            }
        }
    }

    fn value(&mut self, w: &mut Writer, kind: &Type, at: Place, nullable: bool, form: (i16, bool)) {
        let flexible = form.1;
        let is_null = nullable && self.is_extreme() && self.chance.odds(1, 2);
        match kind {
            Type::Nullable(inner @ Type::Struct(_)) if nullable => {
                let is_there = self.is_extreme() != self.ordinary.has_struct(at);
                w.i8(if is_there { 1 } else { -1 });
                if is_there {
                    self.value(w, inner, at, false, form);
                }
            }
            Type::Nullable(Type::String) if is_null => w.string(None, flexible),
            Type::Nullable(_) if is_null => w.length(None, flexible),
            Type::Nullable(inner) => self.present(w, inner, at, nullable, form),
            kind => self.present(w, kind, at, false, form),
        }
    }

    fn present(
        &mut self,
        w: &mut Writer,
        kind: &Type,
        at: Place,
        nullable: bool,
        form: (i16, bool),
    ) {
        let flexible = form.1;
        match kind {
            Type::Bool
                if matches!(at.field, "is_renew_ack" | "terminating" | "shutdown_application") =>
            {
                w.bool(self.is_extreme())
            }
            Type::Bool => {
                w.bool(self.chance.odds(1, if at.field.ends_with("_only") { 4 } else { 2 }))
            }
            Type::Int8 => w.i8(self.number(at, 8) as i8),
            Type::Int16 | Type::Uint16 => w.i16(self.number(at, 16) as i16),
            Type::Int32 | Type::Uint32 => w.i32(self.number(at, 32) as i32),
            Type::Int64 => w.i64(self.number(at, 64)),
            Type::Float64 => w.f64(match self.is_extreme() {
                true => *self.chance.pick(&[f64::NAN, f64::MAX, f64::MIN_POSITIVE, -0.0, 1.0]),
                false => 1e6,
            }),
            Type::Uuid => w.uuid(match (self.is_extreme(), self.item) {
                (true, _) => Uuid([*self.chance.pick(&[0, 1, 0xff]); 16]),
                (false, Some(n)) => Uuid((n as u128 + 2).to_be_bytes()),
                (false, None) if at.api == "DeleteTopics" => Uuid::ZERO,
                (false, None) => self.topic_id,
            }),
            Type::String => {
                let text = self.string(at).or((!nullable).then(String::new));
                w.string(text.as_deref(), flexible);
            }
            Type::Bytes if self.item.is_some() => w.bytes(Some(&[]), flexible),
            Type::Bytes => {
                let size = self.size(w);
                let is_noise = self.is_extreme();
                let bytes = self.ordinary.bytes(at, size);
                w.bytes(Some(&bytes[if is_noise { bytes.len() / 2 } else { 0 }..]), flexible);
            }
            Type::Records => {
                let size = self.size(w);
                let Generator { ordinary, chance, extremes, .. } = self;
                let mut number = |usual, bits| match chance.odds(*extremes, 1000) {
                    true => extreme_number(chance, usual, bits),
                    false => usual,
                };
                w.bytes(Some(&ordinary.batch(size, &mut number)), flexible);
            }
            Type::Array(item) => self.array(w, item, at, nullable, form),
            Type::Struct(schema) => self.structure(w, schema, at, form),
            Type::Nullable(_) => unreachable!("no type is nullable twice"),
        }
    }

    fn array(&mut self, w: &mut Writer, item: &Type, at: Place, nullable: bool, form: (i16, bool)) {
        let huge = self.huge.filter(|huge| huge.array == self.arrays.len());
        if self.item.is_none() {
            self.arrays.push(at);
        }
        let (items, fill) = match (huge, self.is_extreme() && w.len() < REQUEST_BYTES) {
            (Some(huge), _) => (huge.items, huge.fill),
            (None, true) => {
                let is_huge = self.chance.odds(1, 30);
                let items = if is_huge { &[300, 300, 3000, 20_000] } else { &[0, 0, 2, 3] };
                (*self.chance.pick(items), *self.chance.pick(&[Fill::Duplicates, Fill::Distinct]))
            }
            (None, false) => {
                // A benchmark must reach every array.
                let length = self.ordinary.length(at, self.chance).or((!nullable).then_some(0));
                let is_before_huge = self.huge.is_some_and(|huge| huge.array >= self.arrays.len());
                let length = if is_before_huge { length.max(Some(1)) } else { length };
                w.length(length, form.1);
                return (0..length.unwrap_or(0)).for_each(|_| self.value(w, item, at, false, form));
            }
        };
        self.huge = self.huge.filter(|_| huge.is_none());
        if fill == Fill::Duplicates {
            let mut one = Writer::new();
            self.value(&mut one, item, at, false, form);
            let one = one.finish_joined();
            let items = items.min(2.max(REQUEST_BYTES / one.len().max(1)));
            w.length(Some(items), form.1);
            return (0..items).for_each(|_| w.raw(&one));
        }
        w.length(Some(items), form.1);
        for n in 0..items {
            // A few items are ordinary ones with boundary values of their own.
            self.item = (items > 3).then_some(n);
            self.value(w, item, at, false, form);
        }
        self.item = None;
    }

    fn number(&mut self, at: Place, bits: u32) -> i64 {
        let usual = self.ordinary.number(at, self.chance);
        let is_key = at.field.contains("partition") && !at.field.contains('_')
            || at.field.contains("index")
            || at.field.ends_with("_ids")
            || at.field.contains("producer_id");
        let item = self.item;
        match item {
            Some(n) if at.parent == "acknowledgement_batches" && at.field.ends_with("offset") => {
                n as i64
            }
            Some(n) if is_key && at.parent != "assignments" => n as i64,
            _ if self.is_extreme() => extreme_number(self.chance, usual, bits),
            _ => usual,
        }
    }

    fn string(&mut self, at: Place) -> Option<String> {
        let usual = self.ordinary.string(at, self.chance);
        let is_fixed = ["type", "principal", "host"].iter().any(|word| at.field.contains(word));
        let is_long = self.huge.is_some_and(|huge| huge.fill == Fill::UnderLongNames);
        let item = self.item;
        match item {
            Some(n) if !is_fixed => usual.map(|_| format!("{n:x}")),
            None if is_long && !is_fixed => usual.map(|_| "x".repeat(LONGEST_STRING)),
            _ if self.is_extreme() => Some(self.extreme_string()),
            _ => usual,
        }
    }

    fn extreme_string(&mut self) -> String {
        match self.chance.below(8) {
            0 | 1 => String::new(),
            2 => "x".repeat(LONGEST_STRING),
            3 => "🦀".repeat(LONGEST_STRING / 4),
            4 => "x".repeat(*self.chance.pick(&[249, 250, 4096, 4097, LONGEST_STRING - 36])),
            5 => (*self.chance.pick(&[" ", ".", "..", "*", "\0", "a\nb", "../x", "-1"])).to_owned(),
            _ => self.chance.pick(self.names).clone(),
        }
    }

    /// How many bytes are added to an ordinary value.
    fn size(&mut self, w: &Writer) -> usize {
        if !self.is_extreme() || w.len() >= REQUEST_BYTES {
            return 0;
        }
        self.chance.within(match self.chance.clone().below(8) {
            0 => RECORD_BYTES - 20_000..RECORD_BYTES + 1000,
            1 => RECORD_BYTES / 5..RECORD_BYTES * 2 / 3,
            _ => 1..5000,
        }) as usize
    }
}

fn extreme_number(chance: &mut Chance, usual: i64, bits: u32) -> i64 {
    let max = i64::MAX >> (64 - bits);
    let (above, below) = (usual.wrapping_add(1), usual.wrapping_sub(1));
    let small = chance.below(16) as i64;
    *chance.pick(&[0, 1, -1, -2, max, max, max - 1, -max - 1, above, below, small])
}

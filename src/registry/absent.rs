//! Stands in for the converter in a build without the schema languages. None can exist.

use super::{Decoded, Registry};
use anyhow::Result;

pub enum Converter {}

impl Converter {
    pub fn new(_: Registry) -> Result<Converter> {
        Err(crate::missing::error("schema languages", "http"))
    }

    pub fn id_of(&mut self, _: &str) -> Result<i32> {
        match *self {}
    }

    pub fn decode(&mut self, _: &[u8]) -> Result<Option<Result<Decoded>>> {
        match *self {}
    }

    pub fn has_messages(&mut self, _: i32) -> Result<bool> {
        match *self {}
    }

    pub fn encode(&mut self, _: i32, _: Option<&str>, _: &[u8]) -> Result<Vec<u8>> {
        match *self {}
    }
}

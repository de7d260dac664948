//! What stands in front of every request and every response.
//!
//! Which version of the header a request has follows from its API and version:
//! [`crate::api::Api::request_header_version`], [`crate::api::Api::response_header_version`].
//!
//! | header | version | what it changed |
//! |---|---|---|
//! | request | 1 | client id |
//! | request | 2 | tagged fields (KIP-482) |
//! | response | 0 | the first |
//! | response | 1 | tagged fields (KIP-482) |
//!
//! The client id keeps its classic length in request header 2, so that a broker can read it before
//! it has looked at the version.

use std::net::IpAddr;

/// Sordini's tagged field of a request header: `ADDRESS NUMBER` of the HTTP request that it serves.
const ORIGIN_TAG: u32 = 21_332;
/// Sordini's tagged field with the bits of an [`Intent`].
const INTENT_TAG: u32 = 21_337;

/// What Sordini's client tells the audit log about a request. It grants nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Intent {
    /// The client does without the response if it is denied.
    pub is_probe: bool,
    /// Another node sends it for itself, or for a caller with its HTTP token.
    pub is_of_node: bool,
}

impl RequestHeader {
    /// States the request's intent.
    pub fn set_intent(&mut self, intent: Intent) {
        let bits = u8::from(intent.is_probe) | u8::from(intent.is_of_node) << 1;
        if bits != 0 {
            self.unknown_tags.insert(INTENT_TAG, vec![bits].into());
        }
    }

    /// What [`RequestHeader::set_intent`] has written.
    pub fn intent(&self) -> Intent {
        let tag = self.unknown_tags.as_slice().iter().find(|tag| tag.tag == INTENT_TAG);
        let bits = tag.and_then(|tag| tag.data.first().copied()).unwrap_or(0);
        Intent { is_probe: bits & 1 != 0, is_of_node: bits & 2 != 0 }
    }

    /// Tells the audit log for which HTTP caller and request this is sent.
    pub fn set_origin(&mut self, address: IpAddr, number: u64) {
        self.unknown_tags.insert(ORIGIN_TAG, format!("{address} {number}").into());
    }

    /// What [`RequestHeader::set_origin`] has written.
    pub fn origin(&self) -> Option<&[u8]> {
        let tag = self.unknown_tags.as_slice().iter().find(|tag| tag.tag == ORIGIN_TAG)?;
        Some(&tag.data[..]).filter(|data| data.len() <= 80)
    }

    /// The address in it.
    pub fn origin_address(&self) -> Option<IpAddr> {
        std::str::from_utf8(self.origin()?).ok()?.split(' ').next()?.parse().ok()
    }
}

crate::messages! {
    /// In front of every request.
    struct RequestHeader: key -1, versions [1-2], flexible [2+] {
        /// Key of the API.
        request_api_key: i16 [1+];
        /// Version of the request behind this header, and of the response wanted.
        request_api_version: i16 [1+];
        /// The client's number for this request; comes back in the response.
        correlation_id: i32 [1+];
        /// What the client calls itself.
        client_id: Option<Str> [1+] as classic = Some(Str::EMPTY);
    }

    /// In front of every response.
    struct ResponseHeader: key -1, versions [0-1], flexible [1+] {
        /// Number of the request that is answered.
        correlation_id: i32 [0+];
    }
}

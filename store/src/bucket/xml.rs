//! The stores' XML documents, as lists of elements.
//!
//! Text is taken as it is, since a key may begin with a space or have control characters, which
//! S3 writes although XML forbids them.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;

/// No document of a store or of STS is nested nearly as deeply.
const DEPTH_MAX: usize = 16;
/// Nor has one such names, or so many elements.
const NAME_BYTES_MAX: usize = 64;
const ELEMENTS_MAX: usize = 200_000;

/// The path of each element below the root, as in `Contents/Key`, with its text.
pub(crate) struct Document(Vec<(String, String)>);

impl Document {
    /// `None` unless it has this root, and is complete.
    pub fn parse(text: &str, root: &str) -> Option<Document> {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        let (mut open, mut elements, mut text) = (Vec::<String>::new(), Vec::new(), String::new());
        while open.len() <= DEPTH_MAX && elements.len() <= ELEMENTS_MAX {
            match reader.read_event().ok()? {
                Event::Start(tag) => {
                    let name: String = tag.local_name().as_ref().to_owned();
                    if open.is_empty() && name != root || name.len() > NAME_BYTES_MAX {
                        return None;
                    }
                    open.push(name);
                    text.clear();
                }
                Event::End(_) if open.len() == 1 => return Some(Document(elements)),
                Event::End(_) => {
                    elements.push((open.get(1..)?.join("/"), std::mem::take(&mut text)));
                    open.pop();
                }
                Event::Text(part) => text.push_str(&part),
                Event::CData(part) => text.push_str(&part),
                Event::GeneralRef(name) => match resolve_xml_entity(&name) {
                    Some(resolved) => text.push_str(resolved),
                    None => text.push(name.resolve_char_ref().ok().flatten().unwrap_or('\u{fffd}')),
                },
                Event::Eof => break,
                _ => {}
            }
        }
        None
    }

    pub fn all<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(at, _)| at == path).map(|(_, text)| text.as_str())
    }

    /// The text of the first such element, unless it is empty.
    pub fn get<'a>(&'a self, path: &'a str) -> Option<&'a str> {
        self.all(path).next().filter(|text| !text.is_empty())
    }
}

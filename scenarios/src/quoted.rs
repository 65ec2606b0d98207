//! Numbers and booleans in quotes, as people copy them from Kafka's configuration files.
//!
//! Only the key's type tells `count = "3"` from `name = "3"`, so quotes are removed after reading has failed.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// If `error` is about a quoted number or boolean, unquotes that key in every table of its kind, and returns true. So a
/// file is read once more for each such key, and not for each value.
pub(crate) fn unquote<'text>(tree: &mut DeTable<'text>, error: &toml::de::Error, text: &'text str) -> bool {
    let expected =
        error.message().strip_prefix("invalid type: string ").and_then(|rest| rest.rsplit_once(" expected "));
    if !matches!(expected, Some((_, "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" | "a boolean"))) {
        return false;
    }
    let mut wrong = None;
    visit_table(tree, "", &mut |path, value| {
        if Some(value.span()) == error.span() && literal(text, value.span()).is_some() {
            wrong = Some(path.to_owned());
        }
    });
    let Some(wrong) = wrong else { return false };
    visit_table(tree, "", &mut |path, value| {
        if let Some(literal) = literal(text, value.span()).filter(|_| path == wrong) {
            *value.get_mut() = literal;
        }
    });
    true
}

/// The number or boolean between the quotes at `span`.
fn literal(text: &str, span: Range<usize>) -> Option<DeValue<'_>> {
    let value = DeValue::parse(text.get(span)?.trim_matches(['"', '\'', ' '])).ok()?.into_inner();
    (value.is_integer() || value.is_bool()).then_some(value)
}

type Visitor<'a, 'text> = dyn FnMut(&str, &mut Spanned<DeValue<'text>>) + 'a;

/// Visits each string, with its keys but without its positions in lists.
fn visit_table<'text>(table: &mut DeTable<'text>, path: &str, visitor: &mut Visitor<'_, 'text>) {
    table.iter_mut().for_each(|(key, value)| visit(value, &format!("{path}.{:.64}", key.get_ref()), visitor));
}

fn visit<'text>(value: &mut Spanned<DeValue<'text>>, path: &str, visitor: &mut Visitor<'_, 'text>) {
    match value.get_mut() {
        DeValue::Table(table) => visit_table(table, path, visitor),
        DeValue::Array(items) => items.iter_mut().for_each(|item| visit(item, path, visitor)),
        DeValue::String(_) => visitor(path, value),
        _ => {}
    }
}

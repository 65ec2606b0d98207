"""Tests the API comparison on the real rustdoc. Each case is a module of the crates `outer` and `inner`, before and after a change."""

import os
import subprocess
from pathlib import Path

import changes
import listing
import pytest
from workspace import Crates

# A case is (before, after). `//inner` separates the code of `outer` from that of `inner`, and HERE is the case's module.
# A breaking case also has a part of its message.
BREAKING = {
    "removed_function": ("pub fn f() {}", "", "f is gone"),
    "private_function": ("pub fn f() {}", "pub(crate) fn f() {}", "f is gone"),
    "moved_type": ("pub mod a { pub struct S; }", "pub mod a {} pub mod b { pub struct S; }", "a::S is gone"),
    "removed_reexport": ("pub use inner::HERE::S; //inner pub struct S;", "//inner pub struct S;", "S is gone"),
    "removed_behind_glob": ("pub use inner::HERE::*; //inner pub fn f() {}", "pub use inner::HERE::*;", "outer::HERE::f is gone"),
    "removed_behind_module": ("pub use inner::HERE as m; //inner pub fn f() {}", "pub use inner::HERE as m;", "m::f is gone"),
    "reexport_of_another_type": (
        "pub use inner::HERE::A as S; //inner pub struct A; pub struct B;",
        "pub use inner::HERE::B as S; //inner pub struct A; pub struct B;",
        "now: = inner::HERE::B",
    ),
    "removed_method": ("pub struct S; impl S { pub fn f(&self) {} }", "pub struct S;", "S.f is gone"),
    "removed_macro": ("#[macro_export] macro_rules! removed_macro { () => {} }", "", "was: macro"),
    "parameter_type": ("pub fn f(_: u32) {}", "pub fn f(_: u64) {}", "now: fn(u64)"),
    "return_type": ("pub fn f() -> Option<u8> { None }", "pub fn f() -> Option<i8> { None }", "now: fn() -> Option<i8>"),
    "receiver": ("pub struct S; impl S { pub fn f(&self) {} }", "pub struct S; impl S { pub fn f(&mut self) {} }", "self: &mut"),
    "now_async": ("pub fn f() {}", "pub async fn f() {}", "now: async fn()"),
    "no_longer_const": ("pub const fn f() {}", "pub fn f() {}", "was: const fn"),
    "new_bound": ("pub fn f<T>(_: T) {}", "pub fn f<T>(_: T) where T: Send {}", "T: Send"),
    "new_bound_of_impl": (
        "pub struct S<T>(T); impl<T> S<T> { pub fn f() {} }",
        "pub struct S<T>(T); impl<T: Ord> S<T> { pub fn f() {} }",
        "T: Ord",
    ),
    "now_sized": ("pub fn f<T: ?Sized>(_: &T) {}", "pub fn f<T>(_: &T) {}", "T: ?Sized"),
    "iterator_item": (
        "pub fn f() -> impl Iterator<Item = u8> { 0..1 }",
        "pub fn f() -> impl Iterator<Item = u16> { 0..1 }",
        "Item = u16",
    ),
    "constant_type": ("pub const C: u8 = 1;", "pub const C: u16 = 1;", "now: const u16"),
    "field_type": (
        "pub struct S { pub a: std::collections::BTreeMap<u8, u8> }",
        "pub struct S { pub a: std::collections::HashMap<u8, u8> }",
        "now: field HashMap<u8, u8>",
    ),
    "type_of_the_same_name": (
        "use std::collections::BTreeMap; pub fn f(_: BTreeMap<u8, u8>) {}",
        "use inner::HERE::BTreeMap; pub fn f(_: BTreeMap<u8, u8>) {} //inner pub struct BTreeMap<K, V>(K, V);",
        "now: fn(inner::HERE::BTreeMap<u8, u8>)",
    ),
    "error_of_another_module": ("pub fn f(_: std::io::Error) {}", "pub fn f(_: std::fmt::Error) {}", "now: fn(fmt::Error)"),
    "type_behind_private_alias": ("type A<T> = Vec<T>; pub fn f(_: A<u8>) {}", "type A<T> = Box<T>; pub fn f(_: A<u8>) {}", "fn(Box<u8>)"),
    "variant_field_type": ("pub enum E { A(u8) }", "pub enum E { A(i8) }", "E.A.0 has changed"),
    "field_of_a_reached_type": (
        "pub fn f(_: inner::HERE::S) {} //inner pub struct S { pub a: u8 }",
        "pub fn f(_: inner::HERE::S) {} //inner pub struct S { pub a: i8 }",
        "inner::HERE::S.a has changed",
    ),
    "method_of_an_unnameable_type": (
        "mod m { pub struct Unnamed; impl Unnamed { pub fn method_of_an_unnameable_type() {} } } pub fn f(_: m::Unnamed) {}",
        "mod m { pub struct Unnamed; } pub fn f(_: m::Unnamed) {}",
        "outer::_::Unnamed.HERE is gone",
    ),
    "new_variant": ("pub enum E { A }", "pub enum E { A, B }", "now: exhaustive {A, B}"),
    "new_hidden_variant": ("pub enum E { A }", "pub enum E { A, #[doc(hidden)] B }", "now: exhaustive {A, B}"),
    "new_field": ("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, pub b: u8 }", "now: exhaustive {a, b}"),
    "new_private_field": ("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, b: u8 }", "was: exhaustive {a}"),
    "new_tuple_field": ("pub struct S(pub u8);", "pub struct S(pub u8, pub u8);", "now: exhaustive (0, 1)"),
    "new_variant_field": ("pub enum E { A { a: u8 } }", "pub enum E { A { a: u8, b: u8 } }", "E.A has changed"),
    "removed_variant": ("#[non_exhaustive] pub enum E { A, B }", "#[non_exhaustive] pub enum E { A }", "E.B is gone"),
    "non_exhaustive_enum": ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "was: exhaustive {A}"),
    "non_exhaustive_struct": ("pub struct S;", "#[non_exhaustive] pub struct S;", "was: exhaustive"),
    "non_exhaustive_variant": ("pub enum E { A {} }", "pub enum E { #[non_exhaustive] A {} }", "E.A has changed"),
    "required_method": ("pub trait T {}", "pub trait T { fn f(&self); }", "with f"),
    "required_type": ("pub trait T {}", "pub trait T { type A; }", "with A"),
    "removed_default": ("pub trait T { fn f(&self) {} }", "pub trait T { fn f(&self); }", "with f"),
    "new_supertrait": ("pub trait T {}", "pub trait T: Send {}", "Self: Send"),
    "looser_trait_method": ("pub trait T { fn f<A: Send>(); }", "pub trait T { fn f<A>(); }", "T.f has changed"),
    "not_dyn_compatible": ("pub trait T {}", "pub trait T { fn f() {} }", "was: dyn compatible"),
    "lost_derive": ("#[derive(Clone)] pub struct S;", "pub struct S;", "was: impl Clone"),
    "lost_send": ("pub struct S(u8);", "pub struct S(std::rc::Rc<u8>);", "was: impl Send"),
    "lost_sync": ("pub struct S(u8);", "pub struct S(std::cell::Cell<u8>);", "was: impl Sync"),
    "lost_impl_for_foreign_type": ("pub trait T {} impl T for u8 {}", "pub trait T {}", "T for u8"),
    "lost_blanket_impl": ("pub trait T {} impl<A: Send> T for A {}", "pub trait T {}", "T for A"),
    "lost_conversion": ("pub struct S; impl From<S> for u8 { fn from(_: S) -> u8 { 0 } }", "pub struct S;", "S> for u8"),
    "associated_type": (
        "pub struct S; impl std::ops::Deref for S { type Target = u8; fn deref(&self) -> &u8 { &0 } }",
        "pub struct S; impl std::ops::Deref for S { type Target = i8; fn deref(&self) -> &i8 { &0 } }",
        "Target = i8",
    ),
}

COMPATIBLE = {
    "additions": ("pub struct S;", "#[derive(Clone)] pub struct S; impl S { pub fn f() {} } pub fn g() {}"),
    "private_field": ("pub struct S { a: std::collections::BTreeSet<u8> }", "pub struct S { b: Vec<u8>, pub c: u8 }"),
    "growing_enum": ("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }"),
    "growing_struct": ("#[non_exhaustive] pub struct S { pub a: u8 }", "#[non_exhaustive] pub struct S { pub a: u8, pub b: u8 }"),
    "provided_method": ("pub trait T { fn f(&self); }", "pub trait T { fn f(&self) {} fn g(&self) {} }"),
    "looser_bound": ("pub fn f<T: Send + Ord>(_: T) {}", "pub const fn f<T>(_: T) where T: Ord { loop {} }"),
    "spelling": (
        "pub struct S; impl S { pub fn f(a: &S) -> Vec<Self> { vec![] } }",
        "type List<T> = std::vec::Vec<T>; pub struct S; impl S { pub fn f(b: &'_ Self) -> List<S> { vec![] } }",
    ),
    "moved_to_another_crate": (
        "pub struct S; pub fn f(_: S) {}",
        "pub use inner::HERE::*; //inner mod m { pub struct S; } pub use m::S; pub fn f(_: S) {}",
    ),
    "renamed_with_reexport": ("pub struct Older; pub fn f(_: Older) {}", "pub struct New; pub use New as Older; pub fn f(_: New) {}"),
    "renamed_with_alias": ("pub enum Older { A } pub fn f(_: Older) {}", "pub enum New { A } pub type Older = New; pub fn f(_: New) {}"),
    "newly_nameable": ("mod m { pub struct Named; } pub fn f(_: m::Named) {}", "pub struct Named; pub fn f(_: Named) {}"),
    "hidden_item_removed": ("#[doc(hidden)] pub mod internal { pub fn f() {} }", ""),
    "item_hidden": ("pub fn f() {}", "#[doc(hidden)] pub fn f() {}"),
    "private_trait": ("trait T {} pub struct S; impl T for S {}", "pub struct S;"),
}

INNER_ONLY = {"unreached_function": ("//inner pub fn f() {}", "")}


def describe(folder: Path, side: int) -> Crates:
    for place, crate in enumerate(["outer", "inner"]):
        cases = (BREAKING | COMPATIBLE | INNER_ONLY).items()
        modules = [f"pub mod {name} {{ {(case[side] + '//inner').split('//inner')[place].replace('HERE', name)} }}" for name, case in cases]
        (folder / f"{crate}.rs").write_text("\n".join(modules))
    options = ["--edition=2024", "--crate-type=lib"]
    subprocess.run(["rustc", *options, "--cap-lints=allow", "--emit=metadata", "inner.rs"], cwd=folder, check=True)
    for source in (["inner.rs"], ["outer.rs", "--extern=inner=libinner.rmeta"]):
        command = [Path(__file__).with_name("rustdoc"), *options, "--test", *source]
        subprocess.run(command, cwd=folder, env=os.environ | {"API_JSON": str(folder)}, check=True)
    return Crates(folder.glob("*.json"))


@pytest.fixture(scope="module")
def listings(tmp_path_factory):
    before, after = (describe(tmp_path_factory.mktemp("crates"), side) for side in (0, 1))
    released = listing.from_text(listing.to_text(listing.of_release(before)))
    return released, listing.for_comparison(after, released)


def messages(case, released, current):
    return "\n".join(message for message in changes.breaks(released, current) if case in message.split()[0].replace(".", "::").split("::"))


@pytest.mark.parametrize("case", BREAKING)
def test_a_breaking_change_is_reported(case, listings):
    released, current = listings
    assert BREAKING[case][2].replace("HERE", case) in messages(case, changes.reachable(released, ["outer"]), current)


@pytest.mark.parametrize("case", COMPATIBLE)
def test_a_compatible_change_is_accepted(case, listings):
    assert messages(case, *listings) == ""


def test_only_the_comparison_of_all_crates_has_what_the_offered_ones_do_not_reach(listings):
    released, current = listings
    assert messages("unreached_function", released, current) == "inner::unreached_function::f is gone"
    assert messages("unreached_function", changes.reachable(released, ["outer"]), current) == ""


def test_the_listing_has_no_private_path_or_unstable_trait_of_the_standard_library(listings):
    text = listing.to_text(listings[0])
    assert [word for word in ("alloc::", "core::", "btree", "Freeze", "UnsafeUnpin") if word in text] == []

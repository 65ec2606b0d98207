"""Lists the public API of some crates: for each path, the facts that a user's program can rely on.

    model::Bug          enum    exhaustive {A, B}   impl Clone    impl Send
    model::Bug.name     fn(self: model::Bug) -> &'static str
    trial::Bug          = model::Bug

A type is described under one of its paths, and its other paths refer to that one. A public type that has no public path
is called `crate::_::Name`. The conditions of a fact, such as bounds, follow it after ` | `.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from typing import Any

from signatures import Writer, foreign_name
from workspace import TYPE_KINDS, Crates, Export, Item

Listing = dict[str, set[str]]
Facts = Iterator[tuple[str, str]]

CONDITION = " | "
REEXPORT = "= "
AUTO_TRAITS = ("Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe")
"""The stable ones. Others come and go with the compiler."""
UNSTABLE_DERIVED_TRAITS = ("StructuralPartialEq", "TrivialClone")


def of_release(crates: Crates) -> Listing:
    """Without the `#[doc(hidden)]` items, which a later release need not keep."""
    return Lister(crates, lambda item: not item.is_hidden, ()).listing()


def for_comparison(crates: Crates, released: Listing) -> Listing:
    """With the hidden items, since hiding an item breaks no program. Each type has the name that it has in `released`."""
    names = {path for path, facts in released.items() if not any(fact.startswith(REEXPORT) for fact in facts)}
    return Lister(crates, lambda _: True, names).listing()


def to_text(listing: Listing) -> str:
    return "".join("\t".join([path, *sorted(facts)]) + "\n" for path, facts in sorted(listing.items()))


def from_text(text: str) -> Listing:
    return {path: set(facts) for path, *facts in (line.split("\t") for line in text.splitlines())}


def with_conditions(fact: str, conditions: list[str]) -> str:
    """Later code may drop a condition. `?Sized` is the opposite of one, so it is part of the fact."""
    relaxed = "".join(f" where {one}" for one in conditions if one.endswith("?Sized"))
    return CONDITION.join([fact + relaxed, *(one for one in conditions if not one.endswith("?Sized"))])


def without_conditions(fact: str) -> str:
    """For a trait and its items: dropping a bound there breaks the user's implementations."""
    return fact.replace(CONDITION, " where ")


class Lister:
    def __init__(self, crates: Crates, is_listed: Callable[[Item | Export], bool], preferred_names: Collection[str]) -> None:
        self.crates, self.is_listed = crates, is_listed
        self.exports = [export for export in crates.exports() if is_listed(export)]
        paths = defaultdict(list)
        for export in self.exports:
            if isinstance(export.target, Item) and export.target.kind in TYPE_KINDS:
                paths[export.target].append(export.path)

        def best(item: Item) -> str:
            unnamed = [name for name in [unnameable(item)] if name in preferred_names and not any(one in preferred_names for one in paths[item])]
            home = f"{item.crate_name}::"
            return min(
                unnamed or paths[item],
                key=lambda path: (path not in preferred_names, not path.startswith(home), not path.endswith(f"::{item.name}"), len(path), path),
            )

        self.names = {item: best(item) for item in paths}
        self.pending = list(self.names)
        """The types that are still to be described."""

    def listing(self) -> Listing:
        facts = [fact for export in self.exports for fact in self.export(export)]
        implementations = [(item, self.mentioned(item)) for item in self.crates.items.values() if item.kind == "impl" and is_relevant(item)]
        # Describing a type or an implementation can reach further types.
        while self.pending:
            while self.pending:
                facts += self.definition(self.pending.pop())
            waiting = []
            for item, mentioned in implementations:
                if mentioned and all(one in self.names for one in mentioned):
                    facts += self.implementation(item, self.names[mentioned[0]])
                else:
                    waiting.append((item, mentioned))
            implementations = waiting
        listing = defaultdict(set)
        for path, fact in facts:
            listing[path].add(fact)
        return dict(listing)

    def reach(self, item: Item) -> str:
        """The name of a type in a public signature. Its members are public too."""
        if item not in self.names:
            if item.json["visibility"] != "public":
                return unnameable(item)
            self.names[item] = unnameable(item)
            self.pending.append(item)
        return self.names[item]

    def writer(self, item: Item) -> Writer:
        return Writer(self.crates, item, self.reach)

    def mentioned(self, implementation: Item) -> list[Item]:
        """Our types and traits in the header of an `impl`, beginning with the implementing type."""
        found: list[Item] = []

        def note(item: Item) -> str:
            found.append(item)
            return ""

        writer = Writer(self.crates, implementation, note)
        writer.type(implementation.inner["for"])
        if implementation.inner["trait"]:
            writer.path(implementation.inner["trait"])
        return found

    def export(self, export: Export) -> Facts:
        path, item = export.path, export.target
        if not isinstance(item, Item):
            yield path, REEXPORT + foreign_name(item)
        elif item.kind not in TYPE_KINDS:
            yield from self.member(path, item, self.writer(item))
        elif path != self.names[item]:
            yield path, REEXPORT + self.names[item]

    def member(self, path: str, item: Item, writer: Writer, conditions: Collection[str] = ()) -> Facts:
        """An item of a module, a trait or an `impl`. `conditions` are those of the `impl`."""
        inner = item.inner
        match item.kind:
            case "function":
                signature = writer.function(inner, writer.parameters(inner["generics"]))
                yield path, with_conditions(signature, sorted({*conditions, *writer.conditions(inner["generics"])}))
                if inner["header"]["is_const"]:
                    yield path, "const fn"
            case "constant" | "assoc_const":
                yield path, f"const {writer.type(inner['type'])}"
            case "static":
                yield path, f"static {'mut ' * inner['is_mutable']}{writer.type(inner['type'])}"
            case "type_alias":
                yield path, f"type{writer.parameters(inner['generics'])} = {writer.type(inner['type'])}"
            case "assoc_type":
                bounds = [*writer.bounds(inner["bounds"]), *writer.conditions(inner["generics"])]
                yield path, with_conditions(f"type{writer.parameters(inner['generics'])}", bounds)
            case "module" | "macro" | "proc_macro" | "variant":
                yield path, item.kind
            case _:
                raise ValueError(f"{path} is a new kind of item, {item.kind}; add it to {__file__}")

    def definition(self, item: Item) -> Facts:
        name, generics = self.names[item], item.inner["generics"]
        writer = self.writer(item)
        header = item.kind + writer.parameters(generics)
        for parameter in generics["params"]:
            if default := writer.default(parameter):
                yield name, f"parameter {parameter['name']} = {default}"
        if item.kind == "trait":
            bounds = [f"Self: {bound}" for bound in writer.bounds(item.inner["bounds"])] + writer.conditions(generics)
            yield name, without_conditions(with_conditions("unsafe " * item.inner["is_unsafe"] + header, sorted(bounds)))
            yield from self.trait(name, item)
            return
        yield name, with_conditions(header, writer.conditions(generics))
        writer = replace(writer, substitutes={"Self": name + writer.parameters(generics)})
        if item.kind == "enum":
            variants = self.crates.children(item, item.inner["variants"])
            yield from self.exhaustive(name, item, variants, "{}")
            for variant in filter(self.is_listed, variants):
                yield f"{name}.{variant.name}", "variant"
                yield from self.fields(f"{name}.{variant.name}", variant, writer)
        else:
            yield from self.fields(name, item, writer)

    def fields(self, name: str, item: Item, writer: Writer) -> Facts:
        shape: Any = item.inner.get("kind", {"plain": item.inner})
        if isinstance(shape, str):
            numbers, brackets = [], ""
        elif "tuple" in shape:
            numbers, brackets = shape["tuple"], "()"
        else:
            numbers, brackets = next(iter(shape.values()))["fields"], "{}"
        fields = self.crates.children(item, numbers)
        yield from self.exhaustive(name, item, fields, brackets)
        for field in fields:
            if field.is_public and self.is_listed(field):
                yield f"{name}.{field.name}", f"field {writer.type(field.inner)}"

    def exhaustive(self, name: str, item: Item, parts: list[Item], brackets: str) -> Facts:
        """If a user can write a literal or an exhaustive pattern, then the set of fields or variants is one fact."""
        if not item.is_non_exhaustive and all(part.is_public and self.is_listed(part) for part in parts):
            yield name, f"exhaustive {brackets[:1]}{', '.join(sorted(part.name for part in parts))}{brackets[1:]}".strip()

    def trait(self, name: str, item: Item) -> Facts:
        members = self.crates.children(item, item.inner["items"])
        yield name, with_conditions("can be implemented", sorted(f"with {member.name}" for member in members if is_required(member)))
        if item.inner["is_dyn_compatible"]:
            yield name, "dyn compatible"
        for member in filter(self.is_listed, members):
            for path, fact in self.member(f"{name}.{member.name}", member, self.writer(item)):
                yield path, without_conditions(fact)

    def implementation(self, item: Item, owner: str) -> Facts:
        inner, writer = item.inner, self.writer(item)
        if not self.is_listed(item):
            return
        self_type = writer.type(inner["for"])
        writer = replace(writer, substitutes={"Self": self_type})
        members = self.crates.children(item, inner["items"])
        # The conditions of an auto trait can name the types of private fields.
        conditions = replace(writer, name_of=lambda one: self.names.get(one, unnameable(one))).conditions(inner["generics"])
        subject = "" if self_type == owner else f" for {self_type}"
        if inner["trait"]:
            types = sorted(f", {one.name} = {writer.type(one.inner['type'])}" for one in members if one.kind == "assoc_type")
            yield owner, with_conditions(f"impl {writer.path(inner['trait'])}{subject}{''.join(types)}", conditions)
            return
        for member in members:
            if member.is_public and self.is_listed(member):
                yield from self.member(f"{owner}.{member.name}", member, writer, [*conditions, *([f"only{subject}"] if subject else [])])


def unnameable(item: Item) -> str:
    return f"{item.crate_name}::_::{item.name}"


def is_required(member: Item) -> bool:
    return not member.inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]]


def is_relevant(implementation: Item) -> bool:
    """rustdoc also repeats each blanket implementation for every type that it applies to."""
    inner = implementation.inner
    trait = inner["trait"]["path"].split("::")[-1] if inner["trait"] else None
    if inner["is_negative"] or inner["blanket_impl"] or trait in UNSTABLE_DERIVED_TRAITS:
        return False
    return trait in AUTO_TRAITS or not inner["is_synthetic"]

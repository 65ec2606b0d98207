"""Writes the types, bounds and signatures of rustdoc JSON as text that does not depend on how the source spells them."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from workspace import Crates, Item

STANDARD_CRATES = ("std", "core", "alloc")
AMBIGUOUS_NAMES = ("Entry", "Error", "IntoIter", "Iter", "IterMut", "Ordering", "Read", "Receiver", "Result", "Sender", "Write")
"""One crate has several items with each of these names."""


def foreign_name(path: list[str]) -> str:
    """Leaves out the defining module where possible: it is often private, and changes between versions."""
    crate, name = path[0], path[-1]
    modules = [module for module in path[1:-1][:2] if module != name.lower()] if name in AMBIGUOUS_NAMES else []
    # A crate such as serde_core is a private part of another.
    crates = [] if crate in STANDARD_CRATES or len(path) == 1 else [crate.removesuffix("_core")]
    return "::".join([*crates, *modules, name])


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


@dataclass(frozen=True)
class Writer:
    crates: Crates
    item: Item
    """The item whose JSON is being written."""
    name_of: Callable[[Item], str]
    substitutes: Mapping[str, str] = field(default_factory=dict)
    """For `Self`, and for the parameters of a type alias."""

    def type(self, json: Any) -> str:
        if json == "infer":
            return "_"
        ((kind, inner),) = json.items()
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic":
                return self.substitutes.get(inner, str(inner))
            case "primitive":
                return str(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = self.lifetime(inner["lifetime"] or "'_")
                return f"&{lifetime}{' ' * bool(lifetime)}{'mut ' * inner['is_mutable']}{self.type(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {' + '.join(self.bounds(inner))}"
            case "dyn_trait":
                traits = sorted(self.path(one["trait"]) for one in inner["traits"])
                return f"dyn {' + '.join(filter(None, [*traits, inner['lifetime']]))}"
            case "function_pointer":
                return self.function(inner, "")
            case "qualified_path":
                return f"<{self.type(inner['self_type'])}>::{inner['name']}{self.arguments(inner['args'])}"
        raise ValueError(f"rustdoc has a new kind of type, {kind}; add it to {__file__}")

    def lifetime(self, name: str) -> str:
        name = self.substitutes.get(name, name)
        return "" if name == "'_" else name

    def path(self, json: Any) -> str:
        target = self.crates.resolve(self.item, json["id"])
        if not isinstance(target, Item):
            return foreign_name(target) + self.arguments(json["args"])
        if target.kind != "type_alias":
            return self.name_of(target) + self.arguments(json["args"])
        given = json["args"]["angle_bracketed"]["args"] if json["args"] else []
        lifetimes = [self.argument(one) for one in given if "lifetime" in one]
        others = [self.argument(one) for one in given if "lifetime" not in one]
        substitutes: dict[str, str] = {}
        aliased = replace(self, item=target, substitutes=substitutes)
        for parameter in target.inner["generics"]["params"]:
            if "lifetime" in parameter["kind"]:
                substitutes[parameter["name"]] = lifetimes.pop(0) if lifetimes else ""
            else:
                substitutes[parameter["name"]] = others.pop(0) if others else aliased.default(parameter)
        return aliased.type(target.inner["type"])

    def default(self, parameter: Any) -> str:
        """The default of a generic parameter, or nothing."""
        ((kind, inner),) = parameter["kind"].items()
        default = inner.get("default")
        return "" if default is None else self.type(default) if kind == "type" else str(default)

    def argument(self, json: Any) -> str:
        if "lifetime" in json:
            return self.lifetime(json["lifetime"])
        return self.type(json["type"]) if "type" in json else str(json["const"]["expr"])

    def arguments(self, json: Any) -> str:
        if not json:
            return ""
        if call := json.get("parenthesized"):
            return f"({', '.join(map(self.type, call['inputs']))}){self.output(call['output'])}"
        parts = [self.argument(one) for one in json["angle_bracketed"]["args"]]
        for constraint in json["angle_bracketed"]["constraints"]:
            ((kind, inner),) = constraint["binding"].items()
            parts.append(constraint["name"] + (f" = {self.argument(inner)}" if kind == "equality" else f": {' + '.join(self.bounds(inner))}"))
        return angled([part for part in parts if part])

    def output(self, json: Any) -> str:
        return "" if json in (None, {"tuple": []}) else f" -> {self.type(json)}"

    def bounds(self, json: Any) -> list[str]:
        return sorted(map(self.bound, json))

    def bound(self, json: Any) -> str:
        if trait := json.get("trait_bound"):
            return ("?" if trait["modifier"] == "maybe" else "") + self.path(trait["trait"])
        if "outlives" in json:
            return str(json["outlives"])
        return f"use<{', '.join(name for captured in json['use'] for name in captured.values())}>"

    def parameters(self, generics: Any) -> str:
        """Without those that have a default, and those that stand for an `impl Trait` argument."""
        return angled([one["name"] for one in generics["params"] if not self.default(one) and not is_synthetic(one)])

    def conditions(self, generics: Any) -> list[str]:
        """One for each bound, whether it is at the parameter or in a `where` clause."""
        bounded: list[tuple[str, list[str]]] = []
        for parameter in generics["params"]:
            ((kind, inner),) = parameter["kind"].items()
            if kind == "const":
                bounded.append((parameter["name"], [self.type(inner["type"])]))
            elif not is_synthetic(parameter):
                bounded.append((parameter["name"], inner["outlives"] if kind == "lifetime" else self.bounds(inner["bounds"])))
        for predicate in generics["where_predicates"]:
            ((kind, inner),) = predicate.items()
            if kind == "lifetime_predicate":
                bounded.append((inner["lifetime"], inner["outlives"]))
            else:
                bounded.append((self.type(inner["type"]), self.bounds(inner["bounds"])))
        return sorted({f"{subject}: {bound}" for subject, bounds in bounded for bound in bounds})

    def function(self, json: Any, parameters: str) -> str:
        header, signature = json["header"], json["sig"]
        inputs = ", ".join("self: " * (name == "self") + self.type(type_) for name, type_ in signature["inputs"])
        qualifiers = "async " * header["is_async"] + "unsafe " * header["is_unsafe"] + "extern " * (header["abi"] != "Rust")
        return f"{qualifiers}fn{parameters}({inputs}){self.output(signature['output'])}"


def is_synthetic(parameter: Any) -> bool:
    return bool(parameter["kind"].get("type", {}).get("is_synthetic"))

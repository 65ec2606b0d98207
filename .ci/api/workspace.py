"""The rustdoc JSON of several crates, with references and re-exports resolved from one crate to another."""

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

TYPE_KINDS = ("struct", "enum", "union", "trait")
VALUE_KINDS = ("function", "constant", "static")


@dataclass(frozen=True, eq=False)
class Item:
    crate: Any
    json: Any

    @property
    def name(self) -> str:
        return str(self.json["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.json["inner"])))

    @property
    def inner(self) -> Any:
        return self.json["inner"][self.kind]

    @property
    def crate_name(self) -> str:
        return str(self.crate["index"][str(self.crate["root"])]["name"])

    @property
    def is_public(self) -> bool:
        """The items of a trait and the variants of an enum have the default visibility."""
        return self.json["visibility"] in ("public", "default")

    @property
    def is_hidden(self) -> bool:
        return "doc(hidden)" in str(self.json["attrs"])

    @property
    def is_non_exhaustive(self) -> bool:
        return "non_exhaustive" in self.json["attrs"]


@dataclass(frozen=True)
class Export:
    path: str
    target: Item | list[str]
    """An item of these crates, or the path of a foreign one."""
    is_hidden: bool


class Crates:
    def __init__(self, files: Iterable[Path]) -> None:
        self.items: dict[tuple[int, int], Item] = {}
        self.roots: list[Item] = []
        self.definitions: dict[tuple[str, ...], Item] = {}
        for file in sorted(files):
            crate = json.loads(file.read_bytes())
            for item in crate["index"].values():
                if item["crate_id"] == 0:
                    self.items[id(crate), item["id"]] = Item(crate, item)
            self.roots.append(self.items[id(crate), crate["root"]])
            for number, summary in crate["paths"].items():
                if defined := self.items.get((id(crate), int(number))):
                    self.definitions[summary["kind"], *summary["path"]] = defined

    def children(self, parent: Item, numbers: Iterable[int]) -> list[Item]:
        return [self.items[id(parent.crate), number] for number in numbers]

    def resolve(self, user: Item, number: int) -> Item | list[str]:
        """What an id in the JSON of `user` refers to. Each file has ids of its own, so the defining path connects them."""
        if local := self.items.get((id(user.crate), number)):
            return local
        summary = user.crate["paths"][str(number)]
        path: list[str] = summary["path"]
        return self.definitions.get((summary["kind"], *path), path)

    def exports(self) -> Iterator[Export]:
        """Every path by which a user can name an item."""
        for root in self.roots:
            yield from self.exports_below(Export(root.name, root, is_hidden=False), (root,))

    def exports_below(self, module: Export, ancestors: tuple[Item, ...]) -> Iterator[Export]:
        for member in self.members(ancestors[-1], ()):
            export = Export(f"{module.path}::{member.path}", member.target, module.is_hidden or member.is_hidden)
            yield export
            if isinstance(export.target, Item) and export.target.kind == "module" and export.target not in ancestors:
                yield from self.exports_below(export, (*ancestors, export.target))

    def members(self, module: Item, importers: tuple[Item, ...]) -> list[Export]:
        """The public names in a module, or the variants of an enum. An explicit name shadows that of a glob."""
        named, globbed = [], []
        for item in self.children(module, module.inner["variants" if module.kind == "enum" else "items"]):
            if not item.is_public or item.kind == "impl":
                continue
            if item.kind == "extern_crate":
                target = self.definitions.get(("module", item.inner["name"]), [item.inner["name"]])
            elif item.kind == "use":
                target = [item.inner["source"]] if item.inner["id"] is None else self.resolve(item, item.inner["id"])
            else:
                target = self.without_alias(item)
            if item.kind != "use":
                named.append(Export(item.name, target, item.is_hidden))
            elif not item.inner["is_glob"]:
                is_hidden = item.is_hidden or (isinstance(target, Item) and target.is_hidden)
                named.append(Export(item.inner["name"], self.without_alias(target), is_hidden))
            elif not isinstance(target, Item):
                named.append(Export("*", target, item.is_hidden))
            elif target not in importers:
                members = self.members(target, (*importers, module))
                globbed += [Export(one.path, one.target, one.is_hidden or item.is_hidden) for one in members]
        taken = {(one.path, namespace(one.target)) for one in named}
        return named + [one for one in globbed if (one.path, namespace(one.target)) not in taken]

    def without_alias(self, target: Item | list[str]) -> Item | list[str]:
        """`pub type Old = New;` exports `New` under a second name."""
        if isinstance(target, Item) and target.kind == "type_alias" and not target.inner["generics"]["params"]:
            path = target.inner["type"].get("resolved_path")
            if path and not path["args"] and isinstance(aliased := self.resolve(target, path["id"]), Item):
                return self.without_alias(aliased)
        return target


def namespace(target: Item | list[str]) -> str:
    kind = target.kind if isinstance(target, Item) else "foreign"
    return "value" if kind in VALUE_KINDS else "macro" if kind == "macro" else "type"

"""Tests the parts of packaging/book/build that need no mdBook."""

import runpy
from pathlib import Path

BOOK = runpy.run_path(str(Path(__file__).resolve().parents[1] / "packaging/book/build"))


def test_the_index_gives_the_parts_and_their_chapters():
    contents, pages = BOOK["summary"]("See [a](a.md).\n## Start\n- [One](one.md): text\n- [Two](../TWO.md)\n## No pages\n")
    assert pages == ["README.md", "docs/README.md", "docs/one.md", "TWO.md"]
    assert contents.endswith("\n# Start\n\n- [One](docs/one.md)\n- [Two](TWO.md)\n")


def test_only_links_to_files_outside_the_book_lead_to_the_repository():
    kept = "[a](b.md#x) [c](#y) [d](https://example.com/e) ![f](f.png) `g[0](h)`\n```\ni[0](j)\n```\n"
    text, images = BOOK["for_book"]("docs/a.md", kept + "[`k`](../k.rs#L1)", ["docs/b.md"], "https://example.com/blob/")
    assert text == kept + "[`k`](https://example.com/blob/k.rs#L1)"
    assert images == ["docs/f.png"]


def test_a_missing_page_heading_or_image_is_a_broken_link(tmp_path):
    (tmp_path / "a.html").write_text('<a href="b.html#x"><a href="b.html#y"><a href="c.html"><img src="d.png">')
    (tmp_path / "b.html").write_text('<h1 id="x"><a href="#x">')
    assert BOOK["broken_links"](tmp_path, ["a.md", "b.md"]) == ["a.html: b.html#y", "a.html: c.html", "a.html: d.png"]

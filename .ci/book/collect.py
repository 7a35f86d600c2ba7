"""Usage: collect.py DIRECTORY

Copies the repository's pages into mdBook's source directory, and derives the table of contents from the documentation
index. Files that the pages link to are copied too, so that the manual works without the repository.
"""

import html
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

HOME = Path("README.md")
INDEX = Path("adapters/agent/docs/README.md")
LINK = r"\[(?P<text>(?:[^\[\]`]|`[^`]*`)*)\]\((?P<target>[^)\s]+)\)"
# Code is matched only so that what looks like a link inside it stays unchanged.
CODE_OR_LINK = re.compile(rf"(?P<ticks>`+).*?(?P=ticks)|{LINK}", re.DOTALL)


def resolve(page: Path, target: str) -> Path:
    path = Path(os.path.normpath(page.parent / target.partition("#")[0]))
    if path.is_absolute() or ".." in path.parts or not path.exists():
        sys.exit(f"{page} links to {target}, which is not in the repository")
    return path


def destination(file: Path) -> Path:
    """The place of a file in the book. Web servers often refuse names that start with a dot."""
    path = Path(*(part.lstrip(".") for part in file.parts))
    if file.name == HOME.name:
        return path.with_stem("index")
    if file.stem == "CHANGELOG":
        return Path("changelogs", file.parent.name + file.suffix)
    return path if file.suffix in (".md", ".png") else Path("source", f"{path}.html")


def convert(file: Path, linked: list[Path]) -> bytes:
    """Returns the file's content for the book, and adds the files that it links to."""

    def relink(match: re.Match[str]) -> str:
        text, target = match["text"], match["target"]
        if target is None or re.match(r"#|\w+:", target):
            return match[0]
        path = resolve(file, target)
        # The notes on recordings of other programs are not part of the manual.
        if path.is_dir() or "vectors" in path.parts:
            return text if str(path) in text else f"{text} (`{path}` in the repository)"
        if path not in linked:
            linked.append(path)
        fragment = "".join(target.partition("#")[1:])
        return f"[{text}]({os.path.relpath(destination(path), destination(file).parent)}{fragment})"

    if file.suffix == ".png":
        return file.read_bytes()
    content = file.read_text(encoding="utf-8")
    if file.suffix == ".md":
        return CODE_OR_LINK.sub(relink, content).encode()
    # A browser would download a source file instead of showing it.
    head = f'<meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>{html.escape(str(file))}</title>'
    return f"<!doctype html>{head}<pre>{html.escape(content)}</pre>".encode()


def contents(pages: list[Path]) -> Iterator[str]:
    """Each heading of the index becomes a part, and each table row a group of chapters."""
    listed = {HOME, INDEX}
    yield f"[Overview]({destination(HOME)})\n[All pages]({destination(INDEX)})"
    for line in INDEX.read_text(encoding="utf-8").splitlines():
        if line.startswith("## "):
            yield f"\n{line[1:]}\n"
        elif line.startswith("|") and (links := re.findall(LINK, line)):
            yield f"- [{line.split('|')[1].strip()}]()"
            for text, target in links:
                if "#" not in target and (page := resolve(INDEX, target)) in pages and page not in listed:
                    listed.add(page)
                    yield f"  - [{text}]({destination(page)})"
    if missing := set(pages) - listed:
        sys.exit(f"add these pages to {INDEX}: {', '.join(sorted(map(str, missing)))}")


def main(out: Path) -> None:
    files = [HOME, INDEX]
    # The list grows during the loop.
    for file in files:
        path = out / destination(file)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(convert(file, files))
    pages = [file for file in files if file.suffix == ".md"]
    (out / "SUMMARY.md").write_text("\n".join(contents(pages)) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]))

"""Formats measurements as Markdown tables."""

import re
from typing import NamedTuple

# The multiples of each base unit, largest first.
SCALES = (
    {"s": 1, "ms": 1e-3, "µs": 1e-6, "ns": 1e-9},
    {"MiB": 1024, "KiB": 1},
)
RATE = "/s"


class Cell(NamedTuple):
    column: str
    row: str
    value: float
    unit: str


def quantity(value: float, unit: str) -> str:
    """Rounds to two significant digits, because the third is noise."""
    unit = "µs" if unit == "us" else unit
    for scale in SCALES:
        if unit in scale and value:
            base = value * scale[unit]
            unit = next((name for name, size in scale.items() if abs(base) >= size), list(scale)[-1])
            value = base / scale[unit]
    rounded = float(f"{value:.2g}")
    is_whole = abs(rounded) >= 10 or rounded == 0 or (not unit and rounded.is_integer())
    number = f"{rounded:,.0f}" if is_whole else f"{rounded:#.2g}"
    return number + (unit if unit in ("", "%", RATE) else f" {unit}")


def table(cells: list[Cell], corner: str) -> str:
    """A measurement that was repeated shows its largest value. Bold marks another system that beats Tidings."""
    columns = list(dict.fromkeys(cell.column for cell in cells))
    rows: dict[str, dict[str, Cell]] = {}
    for cell in cells:
        row = rows.setdefault(cell.row, {})
        row[cell.column] = max(cell, row.get(cell.column, cell))
    lines = [f"| {' | '.join([corner, *columns])} |", "|---" * (len(columns) + 1) + "|"]
    for name, row in rows.items():
        if not name.startswith("`"):
            name = re.sub(r"\b\d{4,}\b", lambda number: f"{int(number[0]):,}", name[0].upper() + name[1:])
        texts = [text_of(row[column], row.get("Tidings")) if column in row else "" for column in columns]
        lines.append(f"| {' | '.join([name, *texts])} |")
    return "\n".join(lines)


def text_of(cell: Cell, ours: Cell | None) -> str:
    text = quantity(cell.value, cell.unit)
    if ours is None or cell.column.startswith("Tidings") or text == quantity(ours.value, ours.unit):
        return text
    is_better = cell.value > ours.value if cell.unit == RATE else cell.value < ours.value
    return f"**{text}**" if is_better else text

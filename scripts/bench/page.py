"""Writes figures into a page, and describes the machine on which they were measured."""
import os, pathlib, platform, tempfile


def machine() -> str:
    caches = []
    for index in sorted(pathlib.Path("/sys/devices/system/cpu/cpu0/cache").glob("index*")):
        kind, level, size = ((index / name).read_text().strip() for name in ("type", "level", "size"))
        if kind == "Unified":
            caches.append(f"L{level} {size}")
    names = {line.partition(":")[2].strip() for line in open("/proc/cpuinfo") if line.startswith("model name")}
    return f"{', '.join(names) or platform.machine()}, {len(os.sched_getaffinity(0))} CPUs, {', '.join(caches) or 'caches unknown'}; Linux {platform.release()}"


def write(file: str | pathlib.Path, part: str, text: str) -> None:
    """Replaces the text between the lines of the file that mark the beginning and the end of a part."""
    file, begin, end = pathlib.Path(file), f"<!-- {part}: begin -->", f"<!-- {part}: end -->"
    before, found, rest = file.read_text().partition(begin)
    _, ended, after = rest.partition(end)
    if not found or not ended:
        raise SystemExit(f"{file} has no lines {begin} and {end} for the figures to stand between")
    with tempfile.NamedTemporaryFile("w", dir=file.parent, delete=False) as f:
        f.write(f"{before}{begin}\n\n{text.strip()}\n\n{end}{after}")
    os.chmod(f.name, 0o644)
    os.replace(f.name, file)

"""Installs packages of conda-forge without their dependencies: install.py PREFIX SPEC..."""

import asyncio
import sys

from rattler import Gateway, MatchSpec, install


async def main(prefix: str, specs: list[str]) -> None:
    wanted = [MatchSpec(spec) for spec in specs]
    found = await Gateway().query(["conda-forge"], ["linux-64"], wanted, recursive=False)
    records = {record.name.normalized: record for channel in found for record in channel}
    if len(records) < len(specs):
        sys.exit(f"conda-forge has only {sorted(records)} of {specs}")
    await install(list(records.values()), target_prefix=prefix, show_progress=False)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2:]))

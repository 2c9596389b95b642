"""A worker of bench-matrix.sh: like `shardlab kv shell`, but with the client for Python.

The arguments are endpoints. Each line of the input is `put KEY VALUE`, `get KEY` or `delete KEY`.
"""

import sys

from shardlab import Client


def execute(kv: Client, line: str) -> bool:
    """Returns false if the key is absent."""
    match line.split():
        case ["put", key, new]:
            print("version", kv.put(key, new))
            return True
        case ["get", key]:
            if (value := kv.get(key)) is not None:
                print(value.decode())
            return value is not None
        case ["delete", key]:
            return kv.delete(key)
        case _:
            sys.exit(f"error: `{line.strip()}` is no command: use put, get or delete")


if __name__ == "__main__":
    with Client(*sys.argv[1:]) as client:
        for command in sys.stdin:
            if not execute(client, command):
                print(f"error: `{command.split()[1]}` is absent", file=sys.stderr)

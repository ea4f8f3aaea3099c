"""Contents of files and akeys in the models: bytes in which a zero is a hole, since no written byte is zero."""

from random import Random

from mount import KIB, MIB

#: All that is written is cut from this.
DATA = Random(0).randbytes(2 * MIB).replace(b"\0", b"\1")
BLOCK_BYTES = 4 * KIB


def draw(random: Random, length: int) -> bytes:
    start = random.randrange(len(DATA) - length)
    return DATA[start : start + length]


def resized(content: bytes, size: int) -> bytes:
    return content[:size].ljust(size, b"\0")


def written(content: bytes, offset: int, data: bytes) -> bytes:
    return resized(content, offset) + data + content[offset + len(data) :]


def live_bytes(content: bytes) -> int:
    """The bytes of the blocks that hold data. The last block may be short."""
    blocks = (content[at : at + BLOCK_BYTES] for at in range(0, len(content), BLOCK_BYTES))
    return sum(len(block) for block in blocks if block != bytes(len(block)))


def expect(what: str, found: bytes, wanted: bytes) -> None:
    if found == wanted:
        return
    common = min(len(found), len(wanted))
    at = next((at for at in range(common) if found[at] != wanted[at]), common)
    sides = [f"{len(side)} bytes with [{side[at : at + 8].hex()}]" for side in (found, wanted)]
    raise AssertionError(f"{what}: {sides[0]} at {at}; the model has {sides[1]}")

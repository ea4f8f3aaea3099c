"""The faults of ROMIO's DAOS driver in docs/mpi.md, and their remedies: run it on one rank, in a pool of less than 1 GiB.

It ends by filling the pool with non-blocking writes, whose errors only libdaos can report: the caller looks for that on stderr.
"""

from mpi4py import MPI

MIB = 1 << 20


def new_file(name, **hints):
    info = MPI.Info.Create()
    info.update(hints)
    return MPI.File.Open(MPI.COMM_WORLD, f"daos:/{name}", MPI.MODE_CREATE | MPI.MODE_RDWR, info)


def view(file, blocks, block_bytes):
    file.Set_view(0, MPI.BYTE, MPI.BYTE.Create_vector(blocks, block_bytes, 2 * block_bytes).Commit())


def run(file, call, data):
    """False if the call is refused."""
    try:
        if request := getattr(file, call)(0, data):
            request.Wait()
    except MPI.Exception:
        return False
    return True


def calls_that_end_inside_a_block():
    """Each is refused or done. With collective buffering it is done."""
    for call in ("Write_at", "Write_at_all", "Iwrite_at"):
        file = new_file(call)
        view(file, 4, 100)
        is_done = run(file, call, bytearray(b"x" * 250))
        assert file.Get_size() == (450 if is_done else 0), call
        file.Close()
    file = new_file("buffered", romio_cb_write="enable", romio_cb_read="enable")
    view(file, 4, 100)
    assert run(file, "Write_at_all", bytearray(b"x" * 250)) and file.Get_size() == 450
    for call in ("Read_at", "Iread_at", "Read_at_all"):
        data = bytearray(250)
        assert run(file, call, data) == (data == b"x" * 250), call
    assert data == b"x" * 250
    file.Close()


def many_small_pieces():
    file, written, read = new_file("pieces"), bytearray(range(250)) * 640, bytearray(160_000)
    view(file, 20_000, 8)
    assert run(file, "Iwrite_at", written) and run(file, "Read_at", read) and read == written
    file.Close()


def appending_after_a_seek():
    for text in (b"first", b"second"):
        file = MPI.File.Open(MPI.COMM_WORLD, "daos:/log", MPI.MODE_CREATE | MPI.MODE_WRONLY | MPI.MODE_APPEND)
        file.Seek(0, MPI.SEEK_END)
        file.Write(text)
        file.Close()
    file, read = new_file("log"), bytearray(11)
    assert run(file, "Read_at", read) and read == b"firstsecond"
    file.Close()


def filling_the_pool():
    file, data = new_file("full"), bytearray(b"x" * 16 * MIB)
    for number in range(64):
        file.Iwrite_at(number * len(data), data).Wait()
    assert file.Get_size() < 64 * len(data)
    file.Close()
    MPI.File.Delete("daos:/full")


calls_that_end_inside_a_block()
many_small_pieces()
appending_after_a_seek()
filling_the_pool()

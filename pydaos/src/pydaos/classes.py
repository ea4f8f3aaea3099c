"""Object classes by name. Their numbers: the redundancy scheme in the upper 8 bits, the groups in the lower 24."""

import enum


def _classes():
    groups = {**{str(number): number for number in (1, 2, 4, 6, 8, 12, 16, 32)}, "X": 0xFFFF}
    schemes = {"S": 1, "RP_2G": 8, "RP_3G": 9, "RP_4G": 10, "RP_5G": 11, "RP_6G": 12}
    schemes.update({"EC_2P1G": 32, "EC_2P2G": 33, "EC_4P1G": 34, "EC_4P2G": 35, "EC_8P1G": 36, "EC_8P2G": 37})
    schemes.update({"EC_16P1G": 38, "EC_16P2G": 39, "EC_4P3G": 40, "EC_8P3G": 41, "EC_16P3G": 42})
    sizes = {"TINY": 0, "SMALL": 1, "LARGE": 2, "MAX": 3}
    classes = {
        f"OC_{prefix}{size}": first + offset
        for prefix, first in {"": 51, "RP_": 60, "RP_SF_": 70, "EC_": 100}.items()
        for size, offset in sizes.items()
    }
    classes["OC_RP_XSF"] = 80
    for scheme, number in schemes.items():
        classes.update({f"OC_{scheme}{name}": number << 24 | count for name, count in groups.items()})
    return classes


ObjClassID = enum.Enum("ObjClassID", _classes())


def class_number(name):
    """The number of a class by name, with or without "OC_"; "0" and "OC_UNKNOWN" leave the choice to the container.

    Raises KeyError.
    """
    if name in ("0", "OC_UNKNOWN"):
        return 0
    try:
        return ObjClassID[name if name.startswith("OC_") else f"OC_{name}"].value
    except KeyError:
        raise KeyError(f"unknown object class {name!r}; write it like S1, SX, RP_2G1 or EC_4P2GX") from None

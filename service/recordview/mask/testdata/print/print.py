"""Prints a map, an object and an HTTP request, each with a secret, as Python does. A blank line ends each text."""

import json
import pprint
import urllib.parse
import urllib.request
from collections import OrderedDict
from dataclasses import dataclass
from decimal import Decimal
from email.message import Message
from enum import Enum
from xml.etree import ElementTree


@dataclass
class Payment:
    card: object
    total: str = "kept"


class Brand(Enum):
    SECRET1 = "SECRET2"


def show(text: object) -> None:
    print(str(text).rstrip(), end="\n\n")


show({"authorization": b"Bearer SECRET1", "total": "kept"})
show({b"authorization": b'SECRET1\'s "SECRET2"', b"total": b"kept"})
show({"card": ("SECRET1", {"cvc": "SECRET2}"}), "total": "kept"})
show(OrderedDict(card="SECRET1 SECRET2", total="kept"))
show([("authorization", b"Bearer SECRET1"), ("total", b"kept")])
show(Payment(Decimal("4242.4242")))
show(Payment(bytearray(b"SECRET1, a=SECRET2")))
show(Payment(Brand.SECRET1))
show(repr(ValueError(repr({"card": "SECRET1' SECRET2\\", "total": "kept"}))))
show(json.dumps(json.dumps({"card": 'SECRET1", "a": "SECRET2\\', "total": "kept"})))
show(json.dumps({"card": {"number": "SECRET1", "cvc": "SECRET2"}, "total": "kept"}, indent=2))
show(pprint.pformat({"card": "SECRET1 SECRET2 SECRET3 SECRET4", "total": "kept"}, width=30))
show(urllib.parse.urlencode({"card": "SECRET1 SECRET2", "total": "kept"}))
request = urllib.request.Request("http://localhost/", headers={"Authorization": "Bearer SECRET1", "Accept": "kept"})
show(request.headers)
show(request.header_items())
headers = Message()
headers["Authorization"] = 'Digest username="SECRET1", nonce="SECRET2", response=SECRET3'
headers["Accept"] = "kept"
show(headers)
show(b"GET / HTTP/1.1\r\nAuthorization: Bearer SECRET1\r\nAccept: kept\r\n\r\n")
show(ElementTree.tostring(ElementTree.Element("payment", card="SECRET1 SECRET2", total="kept"), encoding="unicode"))

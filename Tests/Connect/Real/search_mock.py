"""A small Elasticsearch for the tests of its sink, and a relay that delays requests to it or to a real one."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from lab import call

LEDGER = "apus-sink-keys"


def refusal(status, kind, reason=""):
    return {"status": status, "error": {"type": kind, "reason": reason}}


def merged(old, new):
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    return old | {name: merged(old.get(name), value) for name, value in new.items()}


class Server(ThreadingHTTPServer):
    def __init__(self, lab):
        super().__init__(("127.0.0.1", 0), Routes)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        lab.addCleanup(self.server_close)
        lab.addCleanup(self.shutdown)

    def handle_error(self, *_):
        """A sink that has given up does not read its response."""


class Routes(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, result = self.server.answer(self.command, self.path, body, self.headers.get("Authorization"))
        data = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = respond

    def log_message(self, *_):
        pass


class Relay(Server):
    """Holds back the first request that has the bytes `delayed`, until `deliver`."""

    def __init__(self, lab, port):
        super().__init__(lab)
        self.port, self.delayed, self.held, self.over = port, None, None, threading.Event()
        lab.addCleanup(self.over.set)

    def answer(self, method, target, body, _):
        if self.delayed and self.delayed in body:
            self.delayed, self.held = None, (method, target, body)
            self.over.wait()
            return 504, {}
        return call(self.port, method, target, body or None)

    def deliver(self):
        assert call(self.port, *self.held)[0] == 200


class Mock(Server):
    """Keeps mappings, documents, versions and sequence numbers. A field `n` must be a number."""

    def __init__(self, lab):
        super().__init__(lab)
        self.mappings, self.documents, self.ledger, self.versions, self.numbers = {}, {}, {}, {}, {}
        # The mappings of indices that a bulk request creates.
        self.templates = {}
        self.blocked, self.closed, self.forbidden = set(), set(), set()
        # The statuses of the next bulk requests, and the results of the next writes. None is no fault.
        self.request_faults, self.item_faults = [], []
        self.login, self.most_bytes, self.bulks, self.lock = None, 1 << 20, 0, threading.Lock()

    def answer(self, method, target, body, login):
        with self.lock:
            result = refusal(401, "security_exception")
            if self.login in (None, login):
                result = self.respond(method, urlsplit(target).path, body)
        return result.get("status", 200), result

    def respond(self, method, path, body):
        index, _, rest = path[1:].partition("/")
        if not index:
            return {"version": {"number": "8.0.0"}}
        if index == "_bulk":
            return self.bulk(body)
        if index == "_index_template":
            self.templates[rest] = json.loads(body)["template"]["mappings"]
            return {}
        if index in self.forbidden:
            return refusal(403, "security_exception")
        if method == "PUT" and not rest:
            if index in self.mappings:
                return refusal(400, "resource_already_exists_exception")
            self.mappings[index] = json.loads(body or "{}").get("mappings", {})
            return {}
        if index not in self.mappings:
            return refusal(404, "index_not_found_exception")
        if rest == "_mapping":
            self.mappings[index] = merged(self.mappings[index], json.loads(body or "{}"))
            return {index: {"mappings": self.mappings[index]}}
        if rest == "_search":
            return {"hits": {"hits": [{"_id": key, "_source": source}
                                      for (name, key), source in self.documents.items() if name == index]}}
        if rest == "_settings":
            (self.blocked.add if json.loads(body)["index.blocks.write"] else self.blocked.discard)(index)
        if rest in ("_close", "_open"):
            (self.closed.add if rest == "_close" else self.closed.discard)(index)
        return {}

    def bulk(self, body):
        if self.request_faults:
            return refusal(self.request_faults.pop(0), "unavailable")
        self.bulks += 1
        if len(body) > self.most_bytes:
            return refusal(413, "too_long")
        if b"breaks the request" in body:
            return refusal(500, "null_pointer_exception")
        lines = map(json.loads, body.splitlines())
        return {"items": [{action: self.apply(action, head, None if action == "delete" else next(lines))}
                          for line in lines for action, head in line.items()]}

    def apply(self, action, head, source):
        place = head["_index"], head["_id"]
        documents = self.ledger if place[0] == LEDGER else self.documents
        self.mappings.setdefault(place[0], self.templates.get(place[0], {}))
        if place[0] in self.closed:
            return refusal(400, "index_closed_exception", "closed")
        if place[0] in self.blocked:
            return refusal(403, "cluster_block_exception", "blocked by: [FORBIDDEN/8/index write (api)];")
        if action == "update":
            if place not in documents and not source.get("doc_as_upsert"):
                return refusal(404, "document_missing_exception")
            new = merged(documents.get(place, {}), source["doc"])
            if new == documents.get(place) and source.get("detect_noop", True):
                return {"status": 200, "_seq_no": self.numbers[place], "_primary_term": 1}
            source = new
        if fault := self.fault(source) or self.conflict(action, head, place, place in documents):
            return fault
        self.versions[place] = head.get("version", self.versions.get(place, 0) + 1)
        self.numbers[place] = self.numbers.get(place, 0) + 1
        if source is None:
            return {"status": 404 if documents.pop(place, None) is None else 200}
        status = 200 if place in documents else 201
        documents[place] = source
        return {"status": status}

    def fault(self, source):
        if self.item_faults and (fault := self.item_faults.pop(0)):
            return fault
        if source and source.get("text") == "breaks the item":
            return refusal(500, "null_pointer_exception")
        if source and isinstance(source.get("n"), str):
            return refusal(400, "mapper_parsing_exception", "failed to parse field [n]")
        return None

    def conflict(self, action, head, place, exists):
        stored, reason = self.versions.get(place, -1), None
        if "version" in head and head["version"] < stored + (head["version_type"] == "external"):
            reason = f"current version [{stored}] is higher than the one provided [{head['version']}]"
        if action == "create" and exists:
            reason = f"document already exists (current version [{stored}])"
        if head.get("if_seq_no") not in (None, self.numbers.get(place)):
            reason = f"required seqNo [{head['if_seq_no']}], primary term [1]"
        return reason and refusal(409, "version_conflict_engine_exception", "version conflict, " + reason)

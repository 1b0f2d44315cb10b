"""`apus connect run`: its files, its exit codes, and bad records."""

import json
import signal

from lab import BIN, PLAIN_JSON, Broker, Lab, Process, payload, until

STRINGS = {"value.converter": "org.apache.kafka.connect.storage.StringConverter"}


class Command(Lab):
    def setUp(self):
        self.broker = Broker(self)
        self.out = self.folder() / "out"
        self.sink = {"name": "out", "connector.class": "FileStreamSink", "topics": "t", "file": str(self.out)}

    def lines(self):
        return self.out.read_text().splitlines() if self.out.exists() else []

    def run_to_end(self, settings):
        return self.broker.apus("connect", "run", self.file(json.dumps(settings), "a.json"), "--until-end")

    def test_files_are_read_as_editors_save_them(self):
        self.broker.produce("t", [(None, "Zoë".encode())])
        settings = self.sink | STRINGS
        properties = "".join(f"{name} = {value} \n" for name, value in settings.items() if name != "name")
        texts = {"a.json": json.dumps({"name": "out", "config": settings | {"tasks.max": 1}}, indent=2),
                 "a.properties": properties}
        number = 0
        for name, text in texts.items():
            for encoding, end in (("utf-8-sig", "\r\n"), ("utf-8", "\r")):
                number += 1
                path = self.folder() / f"{number}{name}"
                path.write_bytes(text.replace('"out"', f'"out{number}"').replace("\n", end).encode(encoding))
                done = self.broker.apus("connect", "run", path, "--until-end")
                self.assertEqual((done.returncode, self.lines()), (0, ["Zoë"] * number), done.stderr)

    def test_the_umask_alone_decides_who_reads_the_output(self):
        self.broker.produce("t", [(None, b"a")])
        done = self.run_to_end(self.sink | STRINGS)
        self.assertEqual(done.returncode, 0, done.stderr)
        plain = self.folder() / "plain"
        plain.touch()
        self.assertEqual(self.out.stat().st_mode, plain.stat().st_mode)

    def test_all_problems_are_named_before_anything_starts(self):
        done = self.run_to_end(self.sink | {"flie": "x", "errors.tolerance": "s3cret"})
        self.assertEqual(done.returncode, 2)
        self.assertIn("flie: Apus does not support this setting; did you mean file?", done.stderr)
        self.assertIn("errors.tolerance: it must be", done.stderr)
        self.assertNotIn("s3cret", done.stderr)
        done = self.broker.apus("connect", "run", self.file('{"name": "a",\n}', "a.json"))
        self.assertEqual(done.returncode, 2)
        self.assertIn("line 2", done.stderr)

    def test_a_setting_that_is_given_twice_is_refused(self):
        secrets = self.file("topic=t\ntopic=u\n")
        start = "name=a\nconnector.class=FileStreamSink\n"
        for text, message in ((start + "topics=t\ntopics=u\n", "topics is given twice, at .*:3 and .*:4"),
                              (json.dumps(self.sink)[:-1] + ',\n"topics": "u"}', "line 2, column 1 is given twice"),
                              (start + f"topics=${{file:{secrets}:topic}}", "more than one property topic")):
            done = self.broker.apus("connect", "run", self.file(text), "--check")
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertRegex(done.stderr, message)

    def test_an_empty_key_is_a_missing_one(self):
        self.broker.produce("t", [(b"", b"a")])
        done = self.run_to_end(self.sink | STRINGS)
        self.assertEqual((done.returncode, self.lines()), (0, ["a"]), done.stderr)

    def test_the_files_of_connect_standalone_copy_a_file_once(self):
        source = self.file("one\ntwo\n")
        worker = f"bootstrap.servers={self.broker.address}\nvalue.converter=org.apache.kafka.connect.json.JsonConverter\n"
        worker += "value.converter.schemas.enable=false\noffset.storage.file.filename=/none\nplugin.path=/none"
        files = [worker, f"name=in\nconnector.class=FileStreamSource\nfile={source}\ntopic=t",
                 "\n".join(f"{name}={value}" for name, value in self.sink.items())]
        command = [BIN / "apus", "connect", "run", *map(self.file, files)]
        process = Process(self, command)
        until(lambda: len(self.lines()) == 2, process.tail)
        self.assertEqual(process.stop(signal.SIGTERM), 0)
        with source.open("a") as file:
            file.write("three\n")
        process.start()
        until(lambda: "three" in self.lines(), process.tail)
        self.assertEqual(self.lines(), ["one", "two", "three"])
        self.assertEqual([record.value() for record in self.broker.reader("t").at_least(3)], [b'"one"', b'"two"', b'"three"'])

    def test_a_bad_record_stops_a_sink_until_it_may_be_a_dead_letter(self):
        self.broker.produce("t", [(None, 1), (None, b"{"), (None, 3)])
        done = self.run_to_end(self.sink | PLAIN_JSON)
        self.assertEqual((done.returncode, self.lines()), (1, ["1"]))
        self.assertRegex(done.stderr, "offset 1 of t-0: its value: .* errors.tolerance=all")
        tolerant = {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "bad",
                    "errors.deadletterqueue.context.headers.enable": True}
        done = self.run_to_end(self.sink | PLAIN_JSON | tolerant)
        self.assertEqual((done.returncode, self.lines()), (0, ["1", "3"]), done.stderr)
        (letter,) = self.broker.reader("bad").at_least(1)
        self.assertEqual((letter.value(), dict(letter.headers())["__connect.errors.offset"]), (b"{", b"1"))
        self.broker.apus("connect", "run", "--reset", self.file(json.dumps(self.sink), "a.json")).check_returncode()
        self.run_to_end(self.sink | STRINGS)
        self.assertEqual(self.lines(), ["1", "3", "1", "{", "3"])

    def test_a_record_that_is_too_large_stops_a_source_until_its_topic_takes_it(self):
        source = {"name": "in", "connector.class": "FileStreamSource", "topic": "t",
                  "file": str(self.file("x" * 5000 + "\nlast\n")), "topic.creation.default.max.message.bytes": 2000}
        process = self.broker.connect(source)
        self.assertEqual(process.wait(), 1)
        self.assertIn("max.message.bytes of t", process.output)
        self.broker.apus("topic", "alter", "t", "--config", "max.message.bytes=100000").check_returncode()
        process.start()
        self.assertEqual([len(payload(record.value())) for record in self.broker.reader("t").at_least(2, process)], [5000, 4])
        self.assertIn("it is running", self.broker.apus("connect", "run", "--reset", process.command[3]).stderr)

import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusPrimitives
import Testing

@testable import ApusConnectSinks

@Suite struct S3SinkTests {
    private static let partition = EventPartition(topic: "t", partition: 0, topicID: "first")

    private static func numbered(_ offsets: Range<Int64>) throws -> [ConnectDatum] {
        try offsets.map { try ConnectDatum(json: #"{"n":\#($0),"odd":\#($0 % 2)}"#) }
    }

    /// Goes on where the bucket ends, and closes a cut after every `step` records.
    private static func own(_ link: S3Link, _ lines: String, step: Int64, at time: Int64)
        async throws
    {
        let bench = S3Bench()
        let sink = bench.sink(lines, link)
        var next = try await sink.open([partition], bench)[partition] ?? 0
        while next < 9 {
            bench.time.update { $0 = time + next * 1000 }
            let end = min(next + step, 9)
            try await sink.take(numbered(next..<end), of: partition, from: next)
            try await sink.drain()
            next = end
        }
        #expect(bench.messages.value == [])
    }

    @Test(
        "each record is written once, wherever two owners stall and whenever they wake",
        arguments: [
            "PARTITIONER=Field\npartition.field.name=odd",
            "PARTITIONER=TimeBased\npartition.duration.ms=1000\npath.format=mm-ss",
        ])
    func staleOwners(lines: String) async throws {
        let expected = (0..<9).map { #"{"n":\#($0),"odd":\#($0 % 2)}"# }
        for first in 0..<24 {
            for second in stride(from: first % 5, to: 16, by: 5) {
                let link = S3Link()
                var stale: [(link: S3Link, task: Task<Void, Never>)] = []
                for (calls, step) in [(first, 4 as Int64), (second, 3)] {
                    let own = S3Link(link.objects)
                    own.callsLeft.update { $0 = calls }
                    let task = Task {
                        try? await Self.own(own, lines, step: step, at: step * 60_000)
                        own.stalled.update { $0.append {} }
                    }
                    try await own.stalled.wait { $0.isEmpty ? nil : () }
                    stale.append((own, task))
                }
                // The first wakes either before the last owner starts, or after that has finished.
                for round in 0..<2 {
                    for owner in stale.prefix(round == 0 ? second % 2 : 2) {
                        owner.link.resume()
                        await owner.task.value
                    }
                    try await Self.own(link, lines, step: 2, at: 0)
                    let found = link.texts.values.flatMap { $0.split(separator: "\n") }
                    #expect(found.map(String.init).sorted() == expected, "\(first), \(second)")
                }
                #expect(link.objects.value.count - link.texts.count <= 2)
            }
        }
    }

    @Test("objects have the original's names")
    func names() async throws {
        let byField = "timestamp.extractor=RecordField\ntimestamp.field=a.at\n"
        let cases = [
            ("", "topics/t/partition=0/t+0+0000000007.json"),
            (
                "topics.dir=/a/b/\nfile.delim=-\nfilename.offset.zero.pad.width=2\ns3.compression.type=gzip",
                "a/b/t/partition=0/t-0-07.json.gz"
            ),
            ("PARTITIONER=Daily", "topics/t/year=1970/month=01/day=01/t+0+0000000007.json"),
            (
                "PARTITIONER=Hourly\ntimestamp.extractor=Record\ntimezone=Asia/Kolkata",
                "topics/t/year=2024/month=04/day=01/hour=01/t+0+0000000007.json"
            ),
            // The clocks were changed on that day.
            (
                "PARTITIONER=Daily\ntimestamp.extractor=Record\ntimezone=Europe/Berlin",
                "topics/t/year=2024/month=03/day=31/t+0+0000000007.json"
            ),
            (
                byField
                    + "PARTITIONER=TimeBased\npartition.duration.ms=600000\npath.format='Y'=YYYY/HHmm/",
                "topics/t/Y=2024/2250/t+0+0000000007.json"
            ),
            (
                "PARTITIONER=Field\npartition.field.name=k,n",
                "topics/t/k=x/n=1/t+0+0000000007.json"
            ),
        ]
        let value = try ConnectDatum(
            json: #"{"k":"x","n":1,"a":{"at":"2024-12-31T23:59:59.123456+01:00"}}"#)
        for (lines, key) in cases {
            let (bench, link) = (S3Bench(), S3Link())
            let sink = bench.sink(lines, link)
            _ = try await sink.open([Self.partition], bench)
            try await sink.take([value], of: Self.partition, from: 7, time: 1_711_915_200_000)
            try await sink.drain()
            #expect(Array(link.texts.keys) == [key])
        }
    }

    @Test("a count, the records' times and the wall clock each close objects")
    func rotation() async throws {
        let cases: [(String, [Int64])] = [
            ("", [0, 0, 0, 0]), ("flush.size=2", [0, 2, 2, 4]),
            ("rotate.interval.ms=20\ntimestamp.extractor=Record", [0, 0, 2, 2]),
            ("rotate.interval.ms=1500", [0, 2, 2, 4]),
            ("rotate.schedule.interval.ms=3000", [0, 0, 3, 3]),
        ]
        for (lines, expected) in cases {
            let bench = S3Bench()
            let sink = bench.sink(lines, S3Link())
            _ = try await sink.open([Self.partition], bench)
            var durable: [Int64] = []
            for n in 0..<4 as Range<Int64> {
                try await sink.take(Self.numbered(0..<1), of: Self.partition, from: n, time: n * 10)
                bench.time.update { $0 += 1000 }
                durable.append(try await sink.flush()[Self.partition] ?? 0)
            }
            #expect(durable == expected, "\(lines)")
        }
    }

    @Test(
        "a date or a timestamp gives its own folder in any zone, and a doubtful number is refused")
    func foldersOfDates() throws {
        let cases: [(String?, ConnectValue, String?)] = [
            ("Date", .integer(19783), "03/day=01"),
            ("IsoDate", .string("2024-03-01Z"), "03/day=01"),
            ("Timestamp", .integer(1_709_285_400_000), "03/day=01"),
            ("MicroTimestamp", .integer(1_709_251_200_000_000), "02/day=29"),
            ("NanoTimestamp", .integer(1_709_285_400_000_000_000), "03/day=01"),
            ("NanoTimestamp", .integer(.max), nil), ("Date", .integer(0x7fff_ffff), nil),
            ("MicroTime", .integer(50_000_000_000), nil), ("IsoDate", .string("infinity"), nil),
            (nil, .integer(19783), nil), (nil, .integer(1_709_285_400), nil),
        ]
        let lines = "PARTITIONER=Daily\ntimestamp.extractor=RecordField\ntimezone=America/Denver"
        var layout = ObjectLayout(
            SettingsReader(ConnectSettings(lines: S3Bench.expanded(lines)), host: ConnectHost()))
        for (name, value, folder) in cases {
            let field = ConnectSchema(.int64, name: name.map { "io.debezium.time." + $0 })
            let schema = ConnectSchema(.structure, fields: [.init("timestamp", field)])
            let record = ConnectRecord(topic: "t", value: ConnectDatum(schema, .structure([value])))
            let time = try? layout.times.time(of: record)
            let found = try time.map { try layout.folder(of: record, from: Self.partition, at: $0) }
            #expect(found == folder.map { "topics/t/year=2024/month=\($0)/" }, "\(value)")
        }
    }

    @Test("a null stays one, and a placeholder is refused unless a setting says otherwise")
    func standIns() throws {
        let text = ConnectSchema(.string, isOptional: true, defaultValue: .string("paid"))
        let row = ConnectSchema(.structure, fields: [.init("a", text), .init("b", text)])
        let event = ConnectDatum(
            ConnectSchema(.structure, fields: [.init("after", row)]),
            .structure([.structure([.null, .string(UnavailableValue.usual)])]))
        func stored(_ behavior: String) throws -> String? {
            let lines = S3Bench.expanded("behavior.on.unavailable.values=" + behavior)
            let reader = SettingsReader(ConnectSettings(lines: lines), host: ConnectHost())
            return try ObjectFormat(reader).bytes(of: event).text
        }
        let error = #expect(throws: ConnectError.self) { try stored("") }
        #expect(error?.description.hasPrefix("its field after.b has") == true)
        #expect(try stored("omit") == #"{"after":{"a":null}}"#)
        #expect(try stored("keep") == #"{"after":{"a":null,"b":"__debezium_unavailable_value"}}"#)
    }

    @Test("a request that does not end by its deadline is an outage")
    func deadline() async {
        let link = S3Link()
        link.callsLeft.update { $0 = 0 }
        // The bench's sleep returns at once.
        let bucket = Bucket(store: link, runtime: S3Bench().host.runtime) { link.resume() }
        let error = await #expect(throws: ConnectError.self) { try await bucket.delete("key") }
        #expect(error?.kind == .outage && error?.description.hasSuffix("within 45 s") == true)
    }

    @Test("a new topic's records and an operator's move replace no object, and are warned of")
    func otherRecords() async throws {
        let (bench, link) = (S3Bench(), S3Link())
        let runs: [(EventPartition, Int64)] = [
            (Self.partition, 1), (EventPartition(topic: "t", partition: 0, topicID: "new"), 2),
            (EventPartition(topic: "t", partition: 0, topicID: "new", movedTo: 0), 2),
        ]
        for (partition, number) in runs {
            let sink = bench.sink("flush.size=1", link)
            #expect(try await sink.open([partition], bench)[partition] ?? 0 == 0)
            try await sink.take([ConnectDatum(nil, .integer(number))], of: partition)
        }
        let stem = "topics/t/partition=0/t+0+0000000000"
        #expect(link.texts == [stem + ".json": "1\n", stem + "+2.json": "2\n"])
        for words in ["created again", "before offset 1", "+2.json", "moved back"] {
            #expect(bench.messages.value.contains { $0.contains(words) })
        }
    }

    @Test("an idle partition's entry is written again before a lifecycle rule can expire it")
    func renewal() async throws {
        let (bench, link) = (S3Bench(), S3Link())
        var sink = bench.sink("flush.size=1", link)
        _ = try await sink.open([Self.partition], bench)
        try await sink.take(Self.numbered(0..<1), of: Self.partition)
        for restarts in [false, true, false] {
            let old = Set(link.objects.value.keys)
            bench.time.update { $0 += 12 * 3_600_000 }
            if restarts {
                sink = bench.sink("flush.size=1", link)
                _ = try await sink.open([Self.partition], bench)
            }
            _ = try await sink.flush()
            link.objects.update { $0 = $0.filter { !old.contains($0.key) } }
        }
        #expect(try await bench.sink("", link).open([Self.partition], bench) == [Self.partition: 1])
    }

    @Test("the sink deletes only its journal's entries, and says so if it may not")
    func deletions() async throws {
        let (bench, link) = (S3Bench(), S3Link())
        let entry = "000000000000-00000000000000000000-000000000000"
        let others = ["sink/t+0/-", "sink/t+0/a/", "sink/t+01/", "sink2/t+0/"].map {
            "topics/_apus-sinks/" + $0 + entry
        }
        link.objects.update { for key in others { $0[key] = Bytes("other") } }
        try await Self.own(link, "", step: 3, at: 0)
        #expect(others.allSatisfy { link.objects.value[$0] != nil })
        link.mayDelete.update { $0 = false }
        let error = await #expect(throws: ConnectError.self) {
            try await bench.sink("", link).open([Self.partition], bench)
        }
        #expect(error?.description.contains("s3:DeleteObject") == true)
    }

    @Test(
        "a bad record stops the sink after those before it are written",
        arguments: ["null", #"{"odd":"../../x"}"#, #"{"odd":[]}"#])
    func badRecord(json: String) async throws {
        let (bench, link) = (S3Bench(), S3Link())
        let sink = bench.sink("PARTITIONER=Field\npartition.field.name=odd", link)
        _ = try await sink.open([Self.partition], bench)
        let values = try Self.numbered(0..<1) + [ConnectDatum(json: json)]
        await #expect(throws: ConnectError.self) { try await sink.take(values, of: Self.partition) }
        #expect(Array(link.texts.values) == [#"{"n":0,"odd":0}"# + "\n"])
    }

    @Test("a setting that cannot be followed is refused by name")
    func refusals() {
        var confined = ConnectHost(variables: [
            "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b",
        ])
        confined.confinement = .init()
        let cases = [
            ("s3.part.size=5242880\nschema.compatibility=NONE\nlocale=de\nPARTITIONER=Hourly", ""),
            ("format.class=io.confluent.connect.s3.format.parquet.ParquetFormat", "format.class"),
            ("aws.access.key.id=\naws.secret.access.key=", "aws.access.key.id"),
            ("flush.size=", "flush.size"), ("store.url=file:///etc", "store.url"),
            ("s3.region=a/b", "s3.region"), ("s3.bucket.name=a/b", "s3.bucket.name"),
            ("timezone=Mars/Olympus\nPARTITIONER=Daily", "timezone"),
            ("topics.dir=..", "topics.dir"),
            ("s3.ssea.name=AES256&addressing=virtual", "s3.ssea.name"),
            ("PARTITIONER=TimeBased\npartition.duration.ms=1000", "path.format"),
            ("store.kafka.keys=true", "store.kafka.keys"), ("PARTITIONER=Own", "partitioner.class"),
        ]
        for (lines, name) in cases {
            let all = "name=n\nconnector.class=S3Sink\ntopics=t\n" + S3Bench.expanded(lines)
            let problems = ConnectSettings(lines: all).problems(host: confined)
            #expect(problems.map { $0.prefix { $0 != ":" } }.joined() == name, "\(problems)")
        }
    }
}

import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusObjectStorage
import ApusPrimitives
import LogCore

@testable import ApusConnectSinks

/// One client's link to objects in memory. It can stall at one of its calls, before that takes effect.
final class S3Link: ObjectStore {
    let location = "memory"
    let objects: Watched<[String: Bytes]>
    let callsLeft = Watched(Int.max)
    let mayDelete = Watched(true)
    let stalled = Watched<[@Sendable () -> Void]>([])

    init(_ objects: Watched<[String: Bytes]> = Watched([:])) { self.objects = objects }

    /// The objects outside the journal.
    var texts: [String: String] {
        objects.value.filter { !$0.key.contains("_apus-sinks") }.mapValues { $0.text ?? "" }
    }

    func resume() {
        callsLeft.update { $0 = .max }
        for call in stalled.update({ exchange(&$0, with: []) }) { call() }
    }

    private func run(_ call: @escaping @Sendable () -> Void) {
        let mayRun = callsLeft.update { left in
            left -= 1
            if left < 0 { stalled.update { $0.append(call) } }
            return left >= 0
        }
        if mayRun { call() }
    }

    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        run { then(.success(self.objects.update { $0[key] = data.bytes })) }
    }

    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        run {
            guard let bytes = self.objects.value[key] else {
                return then(.failure(.missing(key, in: self.location)))
            }
            then(.success(ObjectData(bytes: bytes.slice(range.clamped(to: 0..<bytes.count)))))
        }
    }

    func list(
        prefix: String, isShallow: Bool, after: String?, then: @escaping Completion<ObjectPage>
    ) {
        run {
            let keys = self.objects.value.keys.filter { $0.hasPrefix(prefix) }
            then(.success(ObjectPage(entries: keys.map { .init(key: $0, size: 0, modified: 0) })))
        }
    }

    func delete(_ key: String, then: @escaping Completion<Void>) {
        guard mayDelete.value else { return then(.failure(ObjectStoreError(.refused, "denied"))) }
        run { then(.success(self.objects.update { $0[key] = nil })) }
    }
}

/// The context of an S3 sink, with a wall clock that a test sets.
final class S3Bench: ConnectorContext {
    private struct SetClock: ApusPrimitives.Clock {
        let time: Watched<Int64>

        func wall() -> Timestamp { Timestamp(rawValue: time.value) }
        func monotonic() -> MonotonicTime { MonotonicTime(nanoseconds: 0) }
    }

    static let settings = """
        s3.bucket.name=b
        store.url=http://127.0.0.1:1
        aws.access.key.id=own
        aws.secret.access.key=own-secret
        format.class=io.confluent.connect.s3.format.json.JsonFormat
        flush.size=1000

        """

    let name = "sink"
    let host: ConnectHost
    let time = Watched<Int64>(0)
    let messages = Watched<[String]>([])

    init(variables: [String: String] = [:]) {
        let real = EventRuntime.system.world
        let world = World(
            clock: SetClock(time: time), random: real.random, files: real.files,
            background: real.background, log: real.log)
        host = ConnectHost(
            runtime: EventRuntime(world: world, executor: nil) { _ in }, variables: variables)
    }

    /// `PARTITIONER=Daily` is short for the setting with that class.
    static func expanded(_ lines: String) -> String {
        settings
            + lines.replacing(/PARTITIONER=(\w+)/) {
                "partitioner.class=io.confluent.connect.storage.partitioner.\($0.1)Partitioner"
            }
    }

    func sink(_ lines: String, _ link: S3Link) -> S3Sink {
        let reader = SettingsReader(ConnectSettings(lines: Self.expanded(lines)), host: host)
        let sink = S3Sink(reader)
        precondition(reader.problems.isEmpty, "\(reader.problems)")
        sink.bucket = Bucket(store: link)
        return sink
    }

    func inform(_ sentence: String) {}
    func warn(_ sentence: String) { messages.update { $0.append(sentence) } }
    func noteConnected() {}
    func noteRetained(bytes: Int64) {}
    func reject(_ record: ConnectRecord, because reason: String) async throws {
        throw ConnectError(.record, reason)
    }
}

extension S3Sink {
    /// Writes values with consecutive offsets.
    func take(
        _ values: [ConnectDatum], of partition: EventPartition, from first: Int64 = 0,
        time: Int64 = 0
    ) async throws {
        let records = zip(first..., values).map { offset, value in
            let raw = LogRecord(partition: 0, offset: offset, timestamp: time, key: nil, value: nil)
            return ConnectRecord(
                topic: partition.topic, value: value, timestamp: time, origin: .init(partition, raw)
            )
        }
        try await write(records, of: partition, upTo: first + Int64(values.count))
    }
}

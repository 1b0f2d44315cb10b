internal import ApusPrimitives
internal import Glibc

/// A producer or a consumer of librdkafka, which is loaded when asked for: the package does not link it. `APUS_RDKAFKA` may
/// name its file.
///
/// For one thread. Unsafe throughout, as the library is C and found by name: each function is cast to the type that its
/// header gives it, and the fields of its structures are read at their offsets on 64-bit systems.
@safe final class RdKafka {
    private typealias Pointer = UnsafeMutableRawPointer?
    private typealias Text = UnsafePointer<CChar>?
    private typealias Message = UnsafeMutablePointer<CChar>?
    private typealias Timed = @convention(c) (Pointer, CInt) -> CInt
    private typealias Destroy = @convention(c) (Pointer) -> Void
    private typealias Produce =
        @convention(c) (Pointer, Int32, CInt, UnsafeRawPointer?, Int, Pointer, Int, Pointer) -> CInt
    private typealias Poll = @convention(c) (Pointer, CInt) -> Pointer

    /// What the reports of deliveries have said.
    private final class Reports {
        var count = 0
        var error: Int32 = 0
    }

    private static let file = PosixProcess.variables()["APUS_RDKAFKA"] ?? "librdkafka.so.1"
    private static let patienceMilliseconds: CInt = 120_000
    /// `RD_KAFKA_MSG_F_COPY`, `RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE`
    private static let (copies, staysInGroup): (CInt, CInt) = (2, 8)

    private let handle: Pointer
    private var topic: Pointer = nil
    private let name: String
    private let reports = Reports()
    private let produce: Produce
    private let poll: Timed
    private let consume: Poll
    private let destroyMessage: Destroy
    private(set) var sentCount = 0

    private static func function<Function>(_ name: String, _ type: Function.Type = Function.self)
        throws(BenchmarkFailed) -> Function
    {
        guard let library = unsafe dlopen(file, RTLD_NOW | RTLD_LOCAL),
            let symbol = unsafe dlsym(library, "rd_kafka_" + name)
        else { throw BenchmarkFailed("\(file) is missing, or lacks rd_kafka_\(name)") }
        return unsafe unsafeBitCast(symbol, to: type)
    }

    static func version() throws(BenchmarkFailed) -> String {
        unsafe try function("version_str", (@convention(c) () -> Text).self)().map {
            unsafe String(cString: $0)
        } ?? ""
    }

    private init(isConsumer: Bool, _ ports: [UInt16], _ topic: String, _ settings: [String: String])
        throws(BenchmarkFailed)
    {
        typealias Set = @convention(c) (Pointer, Text, Text, Message, Int) -> CInt
        typealias New = @convention(c) (CInt, Pointer, Message, Int) -> Pointer
        typealias Report = @convention(c) (Pointer, Pointer, Pointer) -> Void
        name = topic
        unsafe produce = try Self.function("produce")
        unsafe poll = try Self.function("poll")
        unsafe consume = try Self.function("consumer_poll")
        unsafe destroyMessage = try Self.function("message_destroy")
        let configuration = unsafe try Self.function(
            "conf_new", (@convention(c) () -> Pointer).self)()
        let servers = ports.map { "127.0.0.1:\($0)" }.joined(separator: ",")
        for (key, value) in settings.merging(
            ["bootstrap.servers": servers, "log_level": "0"], uniquingKeysWith: { $1 })
        where unsafe try Self.function("conf_set", Set.self)(configuration, key, value, nil, 0) != 0
        {
            throw BenchmarkFailed("librdkafka refuses \(key)=\(value)")
        }
        unsafe try Self.function(
            "conf_set_opaque", (@convention(c) (Pointer, Pointer) -> Void).self)(
                configuration, Unmanaged.passUnretained(reports).toOpaque())
        unsafe try Self.function(
            "conf_set_dr_msg_cb", (@convention(c) (Pointer, Report) -> Void).self)(configuration) {
                guard let message = unsafe $1, let opaque = unsafe $2 else { return }
                let reports = unsafe Unmanaged<Reports>.fromOpaque(opaque).takeUnretainedValue()
                reports.count += 1
                if reports.error == 0 { reports.error = unsafe message.load(as: Int32.self) }
            }
        let new = unsafe try Self.function("new", New.self)(
            isConsumer ? 1 : 0, configuration, nil, 0)
        guard unsafe new != nil else { throw BenchmarkFailed("librdkafka refuses \(settings)") }
        unsafe handle = new
    }

    deinit {
        if unsafe topic != nil { unsafe try? Self.function("topic_destroy", Destroy.self)(topic) }
        unsafe try? Self.function("destroy_flags", (@convention(c) (Pointer, CInt) -> Void).self)(
            handle, Self.staysInGroup)
    }

    // MARK: Producing

    /// Returns once each partition has acknowledged a record, so its leader is known and connected.
    static func producer(
        _ ports: [UInt16], topic: String, partitions: Int, _ settings: [String: String] = [:]
    ) throws(BenchmarkFailed) -> RdKafka {
        let client = try RdKafka(isConsumer: false, ports, topic, settings)
        typealias NewTopic = @convention(c) (Pointer, Text, Pointer) -> Pointer
        unsafe client.topic = try function("topic_new", NewTopic.self)(client.handle, topic, nil)
        let first = { () throws(BenchmarkFailed) in
            for partition in 0..<partitions { try client.send(Bytes("first"), to: partition) }
        }
        if settings["transactional.id"] == nil {
            try first()
        } else {
            try client.step("init_transactions")
            try client.transact(first)
        }
        try client.flush()
        return client
    }

    /// - Parameter partition: nil lets the library choose.
    func send(_ value: Bytes, to partition: Int?) throws(BenchmarkFailed) {
        // It refuses a record while its queue is full.
        while unsafe value.withUnsafeBytes({
            unsafe produce(
                topic, Int32(partition ?? -1), Self.copies, $0.baseAddress, $0.count, nil, 0, nil)
        }) != 0 {
            guard errno == ENOBUFS else { throw BenchmarkFailed("produce: \(lastError())") }
            try awaitReports(atMost: underWay - 1)
        }
        sentCount += 1
    }

    var underWay: Int { sentCount - reports.count }

    /// Returns when no more than so many records lack their acknowledgement.
    func awaitReports(atMost count: Int) throws(BenchmarkFailed) {
        while underWay > count {
            guard unsafe poll(handle, Self.patienceMilliseconds) > 0 else {
                throw BenchmarkFailed("no record of \(name) is acknowledged")
            }
        }
        if reports.error != 0 {
            throw BenchmarkFailed("produce to \(name): error \(reports.error)")
        }
    }

    func flush() throws(BenchmarkFailed) { try awaitReports(atMost: 0) }

    func transact(_ body: () throws(BenchmarkFailed) -> Void) throws(BenchmarkFailed) {
        try step("begin_transaction")
        try body()
        try step("commit_transaction")
    }

    /// A function that takes no time limit ignores the second argument.
    private func step(_ name: String) throws(BenchmarkFailed) {
        guard
            let error = unsafe try Self.function(name, Poll.self)(handle, Self.patienceMilliseconds)
        else { return }
        let text = unsafe try Self.function(
            "error_string", (@convention(c) (Pointer) -> Text).self)(error)
        throw BenchmarkFailed(unsafe "\(name): \(text.map { unsafe String(cString: $0) } ?? "")")
    }

    // MARK: Consuming

    /// Reads each partition from that offset on, without joining a group.
    static func consumer(_ ports: [UInt16], topic: String, from offsets: [Int])
        throws(BenchmarkFailed) -> RdKafka
    {
        // With its usual queue, the library would pause for up to a second whenever that is full.
        let settings = [
            "group.id": "benchmark", "enable.auto.commit": "false",
            "queued.min.messages": "10000000",
            "queued.max.messages.kbytes": "2000000",
        ]
        let client = try RdKafka(isConsumer: true, ports, topic, settings)
        let list = unsafe try function(
            "topic_partition_list_new", (@convention(c) (CInt) -> Pointer).self)(
                CInt(offsets.count))
        let add = unsafe try function(
            "topic_partition_list_add", (@convention(c) (Pointer, Text, Int32) -> Pointer).self)
        for (partition, offset) in offsets.enumerated() {
            unsafe add(list, topic, Int32(partition))?.storeBytes(
                of: Int64(offset), toByteOffset: 16, as: Int64.self)
        }
        let code = unsafe try function("assign", (@convention(c) (Pointer, Pointer) -> CInt).self)(
            client.handle, list)
        unsafe try function("topic_partition_list_destroy", Destroy.self)(list)
        guard code == 0 else { throw BenchmarkFailed("assign: error \(code)") }
        return client
    }

    /// Waits for the next record.
    func receive() throws(BenchmarkFailed) {
        guard let message = unsafe consume(handle, Self.patienceMilliseconds) else {
            throw BenchmarkFailed("no record of \(name) arrives")
        }
        let code = unsafe message.load(as: Int32.self)
        unsafe destroyMessage(message)
        guard code == 0 else { throw BenchmarkFailed("fetch from \(name): error \(code)") }
    }
}

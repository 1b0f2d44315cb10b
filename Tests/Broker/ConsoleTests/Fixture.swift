internal import ApusHTTP
import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

/// A broker with one partition, a clock that tests move, and a lane that runs jobs at once.
final class FakeBroker: ConsoleBackend, ApusPrimitives.Clock, BackgroundWork {
    let asked = Mutex<[(request: any RequestMessage, broker: BrokerID?, user: String?)]>([])
    let milliseconds = Mutex<Int64>(0)
    let records = Mutex(Bytes.empty)
    /// Requests to broker 9 wait here, and fail when called. Those to broker 8 fail at once.
    let held = Mutex<[@Sendable () -> Void]>([])

    /// What a `read_committed` fetch returns, if that is not `records`.
    let committed = Mutex<FetchResponse.PartitionData?>(nil)
    /// What a fetch that may wait returns, if that is something else.
    let afterWaiting = Mutex<FetchResponse.PartitionData?>(nil)
    /// Is asked first, for responses that depend on the request.
    let script = Mutex<(@Sendable (any RequestMessage) -> (any ResponseMessage)?)?>(nil)
    private let responses = Mutex<[any ResponseMessage]>([])

    /// From now on, requests of this response's kind get it.
    func respond(with response: some ResponseMessage) { responses.withLock { $0.append(response) } }

    var requestCount: Int { asked.withLock { $0.count } }

    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?, as user: String?,
        from address: String, answer: @escaping @Sendable (Request.Response?) -> Void
    ) {
        asked.withLock { $0.append((request, broker, user)) }
        if broker == BrokerID(9) { return held.withLock { $0.append { answer(nil) } } }
        if broker == BrokerID(8) { return answer(nil) }
        if let response = script.withLock({ $0 })?(request) as? Request.Response {
            return answer(response)
        }
        let prepared = responses.withLock { $0 }.compactMap { $0 as? Request.Response }
        if let response = prepared.last { return answer(response) }
        var fetched = FetchResponse()
        fetched.responses = [.init()]
        fetched.responses[0].partitions = [.init()]
        fetched.responses[0].partitions[0].records = .bytes(records.withLock { $0 })
        if (request as? FetchRequest)?.isolationLevel == 1, let data = committed.withLock({ $0 }) {
            fetched.responses[0].partitions = [data]
        }
        if let fetch = request as? FetchRequest, fetch.minBytes > 0, fetch.maxWaitMs > 0,
            let data = afterWaiting.withLock({ $0 })
        {
            fetched.responses[0].partitions = [data]
        }
        answer(fetched as? Request.Response ?? Request.Response())
    }

    let salts = Mutex([Bytes("salt")])

    func revision(of _: String) -> [Bytes] { salts.withLock { $0 } }
    func checkLogin(user: String, password: Secret) -> Bool {
        user == "ada" && password.matches(Secret("hers"))
    }
    func monotonic() -> MonotonicTime {
        MonotonicTime(nanoseconds: milliseconds.withLock { $0 } * 1_000_000)
    }
    func wall() -> Timestamp { Timestamp(0) }
    func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        job()
        return true
    }
}

struct Fixture {
    let broker = FakeBroker()
    let console: Console
    var fields = ["Host": "localhost:9080", "Origin": "http://localhost:9080"]
    var address = "127.0.0.1"

    init(_ configure: (inout ConsoleSettings) -> Void = { _ in }) {
        var settings = ConsoleSettings()
        configure(&settings)
        let real = World.posix(log: StandardErrorLog(minimum: .error))
        let world = World(
            clock: broker, random: real.random, files: real.files, background: broker, log: real.log
        )
        console = Console(settings, backend: broker, world: world)
    }

    /// nil while there is no answer.
    func send(_ line: String, _ body: Bytes = .empty) -> Reply? {
        var parser = HTTPRequestParser(bodyLimit: Console.bodyLimit)
        let head = fields.map { "\($0): \($1)\r\n" }.joined()
        parser.append(Bytes("\(line) HTTP/1.1\r\n\(head)Content-Length: \(body.count)\r\n\r\n"))
        parser.append(body)
        guard case .request(let request) = parser.next() else { return nil }
        let reply = Mutex<Reply?>(nil)
        console.answer(request, from: address) { given in reply.withLock { $0 = given } }
        return reply.withLock { $0 }
    }

    func metadata(of broker: String = "") -> HTTPStatus? {
        send("POST /kafka/Metadata.9/\(broker)", MetadataRequest().encoded(version: 9))?.status
    }

    mutating func logIn(_ password: String) -> HTTPStatus? {
        let reply = send("POST /login", Bytes(#"{"user":"ada","password":"\#(password)"}"#))
        fields["Apus-Session"] = reply.flatMap { try? JSONValue($0.body) }?["token"]?.text
        return reply?.status
    }

    func scan(from: Int64, to: Int64, for search: String = "", more: String = "") throws
        -> JSONValue
    {
        let body =
            #"{"leader":"1","topic":"t","partition":"0","search":\#(JSONValue.string(search).compact),"from":"\#(from)","to":"\#(to)"\#(more)}"#
        return try JSONValue(try #require(send("POST /scan", Bytes(body))).body)
    }
}

import ApusHealth
import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("Who causes the load")
struct ClientLoadTests {
    private typealias Load = DescribeClientLoadResponse.ClientLoad

    private static let metrics = "metrics.listener=127.0.0.1:0"
    private let clock = MovableClock(isFrozen: true)

    private func broker(_ more: [String] = []) throws -> BrokerFixture {
        let fixture = try BrokerFixture([Self.metrics] + more)
        try fixture.connect().createTopic("t")
        return fixture
    }

    private func connect(_ fixture: BrokerFixture, as id: String) throws -> TestClient {
        let client = try fixture.connect()
        client.clientID = id
        return client
    }

    private func loads(_ fixture: BrokerFixture) throws -> [Load] {
        try fixture.connect().call(DescribeClientLoadRequest()).clients
    }

    private func ping(_ client: TestClient) throws {
        _ = try client.call(ApiVersionsRequest(), version: 0)
    }

    private func top(_ words: String..., at port: UInt16) async -> (
        code: ExitCode, lines: [String], errors: String
    ) {
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/", stop: StopRequest())
        let code = await Apus.run(
            ["top", "--timeout", "10m", "-b", "127.0.0.1:\(port)"] + words, shell)
        let lines = (shell.output.contents.text ?? "").split(separator: "\n").map(String.init)
        return (code, lines, shell.errors.contents.text ?? "")
    }

    // MARK: On a broker

    @Test("connections that have closed count, summed over the loops, and to the byte")
    func counts() throws {
        let fixture = try broker()
        let hello = ApiVersionsRequest.with {
            ($0.clientSoftwareName, $0.clientSoftwareVersion) = ("kit", "1.2")
        }
        var (bytesIn, bytesOut) = (0, 0)
        for _ in 0..<4 {
            let client = try connect(fixture, as: "job")
            let frames = [
                client.frame(hello, version: 3),
                client.frame(fetchRequest("t", from: 0), version: 11),
                client.frame(fetchRequest("t", from: 99), version: 11),
            ]
            for (frame, _) in frames {
                try client.send(raw: frame)
                bytesIn += frame.count - 4
                bytesOut += try client.receiveFrame().count + 4
            }
        }
        let job = try #require(try loads(fixture).first { $0.clientId == "job" })
        #expect(job.principal == "User:ANONYMOUS" && job.address == "127.0.0.1" && !job.isNode)
        #expect(job.softwareName == "kit" && job.softwareVersion == "1.2")
        #expect(job.requests == 12 && job.connections == 4 && job.emptyFetches == 8)
        #expect(job.bytesIn == bytesIn && job.bytesOut == bytesOut)
        #expect(job.errors == 4 && job.lastError == ErrorCode.offsetOutOfRange.rawValue)
    }

    @Test("batches count, and neither a fetch that waits nor one with records is empty")
    func records() throws {
        let fixture = try broker()
        let client = try connect(fixture, as: "app")
        _ = try client.call(fetchRequest("t", from: 0, maxWaitMs: 100), version: 11)
        for _ in 0..<3 { #expect(try client.produce("t", batch(["a"])).errorCode == 0) }
        _ = try client.call(fetchRequest("t", from: 0), version: 11)
        let app = try #require(try loads(fixture).first { $0.clientId == "app" })
        #expect(app.requests == 5 && app.batches == 3 && app.emptyFetches == 0 && app.errors == 0)
    }

    @Test(
        "only the ids that nodes use are theirs",
        arguments: ["apus-orders-1", "broker-7-feed", "apus-standby-1"])
    func lookalike(id: String) throws {
        let fixture = try broker()
        _ = try connect(fixture, as: id).call(fetchRequest("t", from: 0), version: 11)
        #expect(try loads(fixture).first { $0.clientId == id }?.isNode == false)
    }

    @Test("a flood of client ids is summed up, loses no request, and pushes no busy client out")
    func manyClientIDs() throws {
        let fixture = try broker()
        let (busy, changing) = (try connect(fixture, as: "busy"), try fixture.connect())
        let quiet = try connect(fixture, as: "quiet")
        try ping(quiet)
        for _ in 0..<50 { try ping(busy) }
        let flood = 2 * ClientLedger.capacity
        for number in 0..<flood {
            changing.clientID = "\(number)-" + String(repeating: "é", count: 200)
            _ = try changing.call(HeartbeatRequest(), version: 0)
        }
        // Its meter may be retired by now.
        for _ in 0..<20 { try ping(quiet) }
        let scrape = try fixture.scrape()
        let all = try loads(fixture)
        #expect(all.count <= 1000 && all.allSatisfy { ($0.clientId?.utf8.count ?? 0) <= 258 })
        #expect(all.first { $0.clientId == "busy" }?.requests == 50)
        #expect(all.first { $0.clientId == "quiet" }?.requests ?? 0 >= 20)
        #expect(all.contains { $0.clientId == nil && $0.principal != nil && $0.requests > 500 })
        let received = scrape.samples("kafka_network_requestmetrics_requests_total")
            .reduce(0) { $0 + (scrape.values[$1] ?? 0) }
        #expect(
            scrape["apus_principal_requests_total", ["principal": "User:ANONYMOUS"]] == received)
        #expect(all.reduce(0) { $0 + $1.requests } == Int64(received) + 1)
    }

    @Test(
        "a login names the client, a failed one counts, and looking needs Describe on the cluster")
    func logins() throws {
        let fixture = try BrokerFixture([
            Self.metrics, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config="
                + "PlainLoginModule required user_ann=a user_bob=b;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ann", "connection.failed.authentication.delay.ms=0",
        ])
        func logIn(_ user: String, _ password: String) throws -> TestClient {
            let client = try connect(fixture, as: "apus-replica-1")
            _ = try client.call(
                ApiVersionsRequest.with {
                    ($0.clientSoftwareName, $0.clientSoftwareVersion) = ("kit", "1")
                }, version: 3)
            _ = try client.login(PlainLogin(user: user, password: Secret(password)))
            return client
        }
        for user in ["bob", "bob", "a-password"] { _ = try logIn(user, "wrong") }
        let denied = try logIn("bob", "b").call(DescribeClientLoadRequest())
        #expect(denied.errorCode == ErrorCode.clusterAuthorizationFailed.rawValue)
        #expect(denied.clients.isEmpty)
        let seen = try logIn("ann", "a").call(DescribeClientLoadRequest()).clients
        let names = seen.map {
            "\($0.principal ?? "") \($0.softwareName) \($0.isNode) \($0.errors)"
        }
        #expect(names.sorted() == ["User:ann kit true 0", "User:bob kit false 1"])

        let (scrape, failed) = (try fixture.scrape(), "apus_principal_failed_logins_total")
        let principals = scrape.samples(failed).compactMap { $0.labels["principal"] }
        #expect(principals == ["(nodes)", "(unknown)", "User:bob"])
        #expect(principals.map { scrape[failed, ["principal": $0]] } == [0, 1, 2])
        let ofListener = scrape.samples(
            "kafka_server_socket_server_metrics_failed_authentication_total")
        #expect(ofListener.reduce(0) { $0 + (scrape.values[$1] ?? 0) } == 3)
    }

    // MARK: Time

    /// Runs `body` with a ledger, on its loop. Each step is a turn of its own, which begins after so many seconds.
    private func run(_ steps: [(seconds: Int64, step: @Sendable (ClientLedger) -> Void)]) throws
        -> PrincipalTotals
    {
        let machine = World.posix(log: CollectedLog())
        let world = World(
            clock: clock, random: machine.random, files: machine.files,
            background: machine.background, log: machine.log)
        let network = try EventLoopGroup(count: 1, world: world)
        defer { network.shutdown(drainMilliseconds: 0) }
        let loads = ClientLoads(loops: network.loops, clock: clock)
        for (seconds, step) in steps {
            clock.advance(milliseconds: 1000 * seconds)
            network.loops[0].settle()
            loads.ledgers[0].execute(step)
            network.loops[0].settle()
        }
        return loads.totals
    }

    private static let ann = ClientName(principal: "User:ann", clientID: "app")

    @Test("the window forgets after two periods, and the totals never")
    func window() throws {
        let seen = Guarded<[[Int64]]>([])
        let request: @Sendable (ClientLedger) -> Void = {
            _ = $0.meter(of: Self.ann, on: 1).countRequest(bytes: 10)
        }
        let look: @Sendable (ClientLedger) -> Void = { ledger in
            let seconds = (ledger.loop.now.nanoseconds - ledger.windowStart) / 1_000_000_000
            seen.withLock { $0.append([seconds] + ledger.readings().map(\.counts.requests)) }
        }
        let totals = try run([
            (1, request), (1, look), (0, { $0.report() }), (14, request), (0, request), (0, look),
            (15, look), (15, look), (1000, request), (0, look), (100, { $0.report() }),
        ])
        #expect(seen.withLock { $0 } == [[2, 1], [16, 3], [16, 2], [16], [26, 1]])
        #expect(totals.entries.map(\.entry.counts.requests) == [4])
    }

    @Test("a client is throttled for as long as its delay lasts, and overlapping delays count once")
    func throttling() throws {
        let seen = Guarded<[Int64]>([])
        let throttle: @Sendable (ClientLedger) -> Void = {
            $0.throttle($0.meter(of: Self.ann, on: 1).id, forMilliseconds: 100_000)
        }
        let look: @Sendable (ClientLedger) -> Void = { ledger in
            let nanoseconds = ledger.readings().first?.counts.throttledNanoseconds ?? 0
            seen.withLock { $0.append(nanoseconds / 1_000_000_000) }
        }
        let totals = try run([
            (1, throttle), (2, throttle), (2, look), (75, look), (30, look), (60, look),
            (0, { $0.report() }),
        ])
        #expect(seen.withLock { $0 } == [4, 20, 13, 0])
        #expect(totals.entries.map(\.entry.counts.throttledNanoseconds) == [102_000_000_000])
    }

    @Test("further principals share one series, until an earlier one has long been idle")
    func manyPrincipals() {
        let totals = PrincipalTotals()
        func request(of user: Int, atMinute minute: Int64) {
            totals.add(
                [(ClientName(principal: "User:\(user)".exact), ClientCounts(requests: 1))],
                at: MonotonicTime(nanoseconds: minute * 60_000_000_000))
        }
        for user in 0..<1000 { request(of: user, atMinute: 0) }
        #expect(totals.entries.count == PrincipalTotals.capacity + 1)
        request(of: 0, atMinute: 9)
        request(of: 999, atMinute: 11)
        #expect(
            totals.entries.map { "\($0.principal) \($0.entry.counts.requests)" } == [
                "(other) 800", "User:0 2", "User:999 1",
            ])
    }

    // MARK: The whole cluster

    @Test("rates are summed over brokers, and a client with a sign comes before a busier one")
    func ranking() {
        func response(seconds: Int32, _ clients: [Load]) -> DescribeClientLoadResponse {
            .with { ($0.windowMs, $0.clients) = (1000 * seconds, clients) }
        }
        func load(_ id: String, _ fill: (inout Load) -> Void) -> Load {
            var load = Load()
            (load.principal, load.clientId, load.requests) = ("User:ann", id, 600)
            fill(&load)
            return load
        }
        let both = [
            load("bulk") {
                ($0.requests, $0.batches, $0.producedBytes) = (60_000, 60_000, 1 << 30)
            },
            load("poll") { $0.emptyFetches = 300 },
        ]
        let one = [
            load("idle") { ($0.requests, $0.emptyFetches, $0.rebalances) = (1, 300, 3) },
            load("tiny") { ($0.batches, $0.producedBytes) = (2000, 200_000) },
            load("join") { ($0.rebalances, $0.connections) = (4, 100) },
            load("slow") { ($0.throttledMs, $0.errors, $0.lastError) = (5000, 100, 29) },
        ]
        let ranked = BusyClient.ranked([
            response(seconds: 20, both + one), response(seconds: 30, both),
        ])
        #expect(
            ranked.map { "\($0.clientID ?? "") \(Int($0.requests)): \($0.remark)" } == [
                "poll 50: tight poll loop", "tiny 30: tiny batches",
                "join 30: rebalancing, reconnecting",
                "slow 30: failing with TOPIC_AUTHORIZATION_FAILED, throttled", "bulk 5000: ",
                "idle 0: ",
            ])
        #expect(ranked[3].throttledPercent == 25)

        let brief = (1...120).map {
            load("producer-\($0)") { ($0.requests, $0.connections) = (4, 1) }
        }
        let loud = load("producer-0") { ($0.requests, $0.connections) = (2000, 1) }
        #expect(
            BusyClient.ranked([response(seconds: 20, brief + [loud])]).map {
                "\($0.clientID ?? ""): \($0.remark)"
            }
                == ["producer-*: reconnecting", "producer-0: "])
    }

    @Test("apus top keeps a client's text on its line, sorts before it cuts, and sums up the nodes")
    func command() async throws {
        let fixture = try broker()
        let port = fixture.broker.listeners[0].port
        let large = try connect(fixture, as: "big\n\u{1b}[2J")
        _ = try large.produce("t", batch([String(repeating: "x", count: 50_000)]))
        let node = try connect(fixture, as: "apus-replica-2")
        for _ in 0..<200 { try ping(node) }
        let cut = await top("--sort", "in", "--limit", "1", at: port)
        try #require(cut.code == .success && cut.lines.count == 4, "\(cut)")
        #expect(cut.lines[1].contains("big") && !cut.lines[1].utf8.contains(0x1b))
        #expect(cut.lines[2].hasSuffix("more; see --limit"))
        #expect(cut.lines[3].hasPrefix("between the nodes: "))
        #expect(await top("--nodes", "--json", at: port).lines[0].contains("apus-replica-2"))
    }

    private struct LoneBroker: RequestHandler {
        static let versions: ClosedRange<Int16> = 9...12
        let port: @Sendable () -> Int32

        func handle(_: MetadataRequest, _ call: Call<MetadataResponse>) {
            call.answer(
                .with {
                    $0.brokers = [
                        .with { ($0.nodeId, $0.host, $0.port) = (1, "127.0.0.1", port()) }
                    ]
                })
        }
    }

    @Test("against a broker that has only Kafka's requests, apus top says that it needs Apus")
    func kafka() async throws {
        let log = CollectedLog()
        let port = Guarded<UInt16>(0)
        let network = try EventLoopGroup(count: 1, world: .posix(log: log))
        defer { network.shutdown(drainMilliseconds: 0) }
        let metadata = Route(LoneBroker { Int32(port.withLock { $0 }) })
        let announced = RequestRouter.announced([metadata], and: ApiVersionsHandler.self)
        let versions = ApiVersionsHandler(
            image: { MetadataImage(clusterID: "") }, announced: announced)
        let router = RequestRouter(
            [metadata, Route(versions)], announced: announced, log: log,
            rules: AnswerRules(peerLog: RateLimitedLog(log)))
        let listener = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "PLAINTEXT", options: ListenerOptions()
        ) { _ in router }
        port.withLock { $0 = listener.endpoint.port }
        let outcome = await top(at: listener.endpoint.port)
        #expect(outcome.code == .failed && outcome.lines.isEmpty)
        #expect(outcome.errors.hasPrefix("apus: apus top needs Apus"))
    }
}

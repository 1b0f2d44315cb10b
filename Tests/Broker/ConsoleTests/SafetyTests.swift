internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

@Suite("Who may do what in the console")
struct SafetyTests {
    @Test("the page is under 200 KB, and its policy allows only its own script")
    func page() throws {
        let reply = try #require(Fixture().send("GET /"))
        #expect(reply.body.count < 200_000)
        let script = try #require(
            reply.body.text?.split(separator: #"<script type="module">"#).last)
        let hash = Base64.encode(SHA2.sha256.digest(Array(script.utf8.dropLast("</script>".count))))
        let head = try #require(
            reply.response.head(.known(reply.body.count), keepsAlive: true, date: "").text)
        #expect(
            head.contains("default-src 'none';") && head.contains("script-src 'sha256-\(hash)';"))
        #expect(script.contains("addEventListener('hashchange'"))
        #expect(reply.body.text?.contains(#"data-writable="false" data-login="""#) == true)
    }

    @Test(
        "only its own host names are answered",
        arguments: [
            ("127.0.0.1:1", true), ("[::1]:1", true), ("Kafka.example", true),
            ("evil.example", false),
            ("localhost.evil.example", false), ("127.0.0.1.evil.example:1", false), ("", false),
        ])
    func host(name: String, isOwn: Bool) {
        var fixture = Fixture {
            $0.allowedHosts = ["kafka.example"]
            $0.password = Secret("right")
        }
        fixture.fields = ["Host": name]
        #expect(fixture.send("GET /")?.status == (isOwn ? .ok : .forbidden))
    }

    @Test(
        "another origin does not reach the broker",
        arguments: [nil, "null", "http://localhost:9081", "http://evil.example"])
    func origin(origin: String?) {
        var fixture = Fixture()
        fixture.fields["Origin"] = origin
        #expect(fixture.metadata() == .forbidden)
        _ = fixture.send("GET /kafka/Metadata.9", MetadataRequest().encoded(version: 9))
        #expect(fixture.broker.requestCount == 0)
    }

    @Test("without a password other machines are refused")
    func remote() {
        var fixture = Fixture()
        fixture.address = "192.0.2.1"
        #expect(fixture.metadata() == .forbidden)
    }

    @Test(
        "a proxy on loopback gets through only with a login",
        arguments: [
            ("X-Forwarded-For", "192.0.2.1"), ("Forwarded", "for=192.0.2.1"),
            ("X-Real-IP", "192.0.2.1"), ("Via", "1.1 proxy"), ("Host", "kafka.example"),
            ("Host", "192.0.2.7"),
        ], [false, true])
    func proxy(field: (name: String, value: String), hasPassword: Bool) {
        var fixture = Fixture {
            $0.allowedHosts = ["kafka.example"]
            $0.password = hasPassword ? Secret("right") : nil
        }
        fixture.fields[field.name] = field.value
        if field.name == "Host" { fixture.fields["Origin"] = "https://\(field.value)" }
        if hasPassword { #expect(fixture.logIn("right") == .ok) }
        #expect(fixture.send("GET /")?.status == (hasPassword ? .ok : .forbidden))
        _ = fixture.metadata()
        #expect(fixture.broker.requestCount == (hasPassword ? 1 : 0))
    }

    @Test(
        "loopback names need no login",
        arguments: ["LocalHost:1", "127.0.0.1:1", "127.0.0.2", "[::1]:1"])
    func loopbackName(name: String) {
        var fixture = Fixture()
        fixture.fields = ["Host": name]
        #expect(fixture.send("GET /")?.status == .ok)
    }

    @Test("changes need console.write", arguments: [false, true])
    func changes(isWritable: Bool) {
        let fixture = Fixture { $0.isWritable = isWritable }
        var userDeletion = AlterUserScramCredentialsRequest()
        userDeletion.deletions = [.init()]
        let changes = [
            "kafka/CreateTopics.5": CreateTopicsRequest().encoded(version: 5),
            "kafka/DeleteTopics.5": DeleteTopicsRequest().encoded(version: 5),
            "kafka/CreatePartitions.2": CreatePartitionsRequest().encoded(version: 2),
            "kafka/IncrementalAlterConfigs.1": IncrementalAlterConfigsRequest().encoded(version: 1),
            "kafka/OffsetCommit.8": OffsetCommitRequest().encoded(version: 8),
            "kafka/AlterShareGroupOffsets.0": AlterShareGroupOffsetsRequest().encoded(version: 0),
            "kafka/ResendShareRecords.0": ResendShareRecordsRequest().encoded(version: 0),
            "kafka/DeleteGroups.2": DeleteGroupsRequest().encoded(version: 2),
            "kafka/CreateAcls.2": CreateAclsRequest().encoded(version: 2),
            "kafka/DeleteAcls.2": DeleteAclsRequest().encoded(version: 2),
            "kafka/AlterClientQuotas.1": AlterClientQuotasRequest().encoded(version: 1),
            "kafka/AlterUserScramCredentials.0": userDeletion.encoded(version: 0),
            "produce": Bytes(#"{"topic":"t"}"#),
        ]
        for (path, body) in changes { _ = fixture.send("POST /\(path)", body) }
        #expect(fixture.broker.requestCount == (isWritable ? changes.count : 0))
    }

    @Test(
        "a user's credentials are changed one by one, up to the first that fails",
        arguments: [(2, false, 2), (2, true, 1), (3, false, 0)])
    func credentials(count: Int, isDenied: Bool, sent: Int) {
        let fixture = Fixture { $0.isWritable = true }
        var response = AlterUserScramCredentialsResponse()
        response.results = [.init()]
        response.results[0].errorCode = isDenied ? ErrorCode.clusterAuthorizationFailed.rawValue : 0
        fixture.broker.respond(with: response)
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = Array(repeating: .init(), count: count)
        _ = fixture.send("POST /kafka/AlterUserScramCredentials.0", request.encoded(version: 0))
        let sizes = fixture.broker.asked.withLock { asked in
            asked.map { ($0.request as? AlterUserScramCredentialsRequest)?.upsertions.count }
        }
        #expect(sizes == Array(repeating: 1, count: sent))
    }

    @Test("looking creates no topic, and other requests or versions do not get through")
    func relay() {
        let fixture = Fixture()
        #expect(fixture.metadata() == .ok)
        let request = fixture.broker.asked.withLock { $0.first?.request as? MetadataRequest }
        #expect(request?.allowAutoTopicCreation == false)
        for path in ["Metadata.1", "UpdateFeatures.1", "", "Metadata.9/x"] {
            #expect(fixture.send("POST /kafka/\(path)")?.status == .notFound)
        }
        #expect(fixture.send("POST /kafka/Metadata.9", Bytes([0xff, 0x7f]))?.status == .badRequest)
    }

    @Test("a session carries its user's rights until logout or a new password, and for eight hours")
    func session() {
        var fixture = Fixture { ($0.needsUserLogin, $0.password) = (true, Secret("shared")) }
        #expect(fixture.logIn("shared") == .forbidden)
        #expect(fixture.logIn("hers") == .ok)
        #expect(fixture.metadata(of: "2") == .ok)
        let asked = fixture.broker.asked.withLock { $0.last }
        #expect(asked?.user == "ada" && asked?.broker == BrokerID(2))
        var stranger = fixture
        stranger.fields["Apus-Session"] = nil
        #expect(stranger.metadata() == .unauthorized)
        _ = fixture.send("POST /logout")
        #expect(fixture.metadata() == .unauthorized)
        #expect(fixture.logIn("hers") == .ok)
        fixture.broker.salts.withLock { $0 = [] }
        #expect(fixture.metadata() == .unauthorized)
        #expect(fixture.logIn("hers") == .ok)
        fixture.broker.milliseconds.withLock { $0 = 8 * 3_600_000 }
        #expect(fixture.metadata() == .unauthorized)
    }

    @Test("five failed logins block an address for a minute, whatever succeeds between them")
    func guessing() {
        var fixture = Fixture { $0.password = Secret("right") }
        for _ in 0..<5 {
            #expect(fixture.logIn("right") == .ok)
            #expect(fixture.logIn("wrong") == .forbidden)
        }
        #expect(fixture.logIn("right") == .tooManyRequests)
        var other = fixture
        other.address = "192.0.2.1"
        #expect(other.logIn("right") == .ok)
        fixture.broker.milliseconds.withLock { $0 = 60_000 }
        #expect(fixture.logIn("right") == .ok)
    }

    @Test("attempts and sessions are bounded")
    func tables() {
        var logins = Logins()
        let now = MonotonicTime(nanoseconds: 0)
        let allowed = (0..<200).count { logins.attempts.begin(from: "\($0)", at: now) }
        #expect(allowed == LoginAttempts.limitInAll)
        for token in 0...Logins.sessionLimit {
            logins.open("\(token)", for: nil, from: "", at: now)
        }
        #expect(logins.session("0", at: now) == nil && logins.session("1", at: now) != nil)
    }

    @Test("requests under way are bounded, and those that fail make room")
    func busy() {
        let fixture = Fixture()
        for _ in 0..<Console.requestLimit { #expect(fixture.metadata(of: "9") == nil) }
        #expect(fixture.metadata() == .unavailable)
        fixture.broker.held.withLock { $0.popLast() }?()
        #expect(fixture.metadata() == .ok)
    }

    @Test("a body is awaited, may hold any byte, and has one length within the limit")
    func bodies() {
        func steps(_ pieces: String...) -> [String?] {
            var parser = HTTPRequestParser(bodyLimit: 3)
            parser.append(Bytes("POST / HTTP/1.0\nContent-Length: "))
            return pieces.map {
                parser.append(Bytes($0))
                return switch parser.next() {
                case .needsMore: nil
                case .request(let request): request.body.text
                case .refused(let refusal): "\(refusal.status.rawValue)"
                }
            }
        }
        #expect(steps("3\n\n\n\0", "aGET / HTTP", "/1.0\n\n", "\0") == [nil, "\n\0a", "", "400"])
        #expect(steps("4\n\n") == ["413"] && steps("99999999999999999999\n\n") == ["413"])
        #expect(steps("1\nContent-Length: 2\n\nab") == ["400"])
    }
}

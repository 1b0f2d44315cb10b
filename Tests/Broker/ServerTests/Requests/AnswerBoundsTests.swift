import ApusPrimitives
import ApusWireProtocol
import Dispatch
import Testing

@testable import ApusDaemon
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer

/// Answers with the topics that the request names.
private struct TopicEcho: RequestHandler {
    static let versions: ClosedRange<Int16> = 12...12
    let answersOnLoop: Bool

    static func response(topicCount: Int) -> MetadataResponse {
        var response = MetadataResponse()
        response.topics = Array(repeating: .init(), count: topicCount)
        return response
    }

    func handle(_ request: MetadataRequest, _ call: Call<MetadataResponse>) {
        let response = Self.response(topicCount: request.topics?.count ?? 0)
        if answersOnLoop { return call.answer(response) }
        DispatchQueue.global().async { call.answer(response) }
    }
}

@Suite("Answers have a bound")
struct AnswerBoundsTests {
    @Test(
        "one that is a byte too long closes its connection alone, with a line in the log",
        arguments: [true, false])
    func answerLength(answersOnLoop: Bool) throws {
        // Length, correlation id and an empty list of tagged fields stand before it.
        let longest = 9 + TopicEcho.response(topicCount: 50).encoded(version: 12).count
        func ask(_ client: TestClient, _ count: Int) throws {
            var request = MetadataRequest()
            request.topics = Array(repeating: .init(), count: count)
            try client.send(request, version: 12)
        }
        for limit in [longest, longest - 1] {
            let fixture = try HandlerFixture(
                TopicEcho(answersOnLoop: answersOnLoop), maximumAnswerBytes: limit)
            let (client, bystander) = (try fixture.connect(), try fixture.connect())
            try ask(client, 50)
            if limit == longest {
                #expect(try client.receiveFrame().count == longest - 4)
                continue
            }
            #expect(client.isClosedByPeer())
            #expect(fixture.log.all.contains { $0.contains("longer than \(limit) bytes") })
            try ask(bystander, 49)
            _ = try bystander.receiveFrame()
        }
    }

    @Test("a request for too many settings closes its connection, also of groups that do not exist")
    func settings() throws {
        let parsed = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost")
            .parse([])
        guard case .run(let configuration, _) = parsed else {
            throw FixtureError("the defaults were refused: \(parsed)")
        }
        let image = MetadataImage(clusterID: "c")
        let fixture = try HandlerFixture(
            DescribeConfigsHandler(image: { image }, broker: configuration, entryLimit: 13))
        var request = DescribeConfigsRequest()
        request.resources = ["a", "b", "c"].map { name in
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            resource.resourceType = ConfigResourceType.group.rawValue
            resource.resourceName = name
            resource.configurationKeys = ConsumerGroupSettings.OwnSetting.allCases.map(\.rawValue)
            return resource
        }
        let client = try fixture.connect()
        #expect(try client.call(request).results.map(\.configs.count) == [3, 3, 3])
        request.resources.append(.init())
        request.resources.append(.init())
        request.resources[4].resourceName = "x"
        try client.send(request, version: 4)
        #expect(client.isClosedByPeer())
        #expect(fixture.log.all.contains { $0.contains("more than 13 resources and settings") })
    }
}

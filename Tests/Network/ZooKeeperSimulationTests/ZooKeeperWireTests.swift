import ApusJSONText
import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import ApusZooKeeper
import Testing

@Suite("What is read from ZooKeeper, and written there", .needsOptimiser)
struct ZooKeeperWireTests {
    private static let member = MeetingMember(
        id: BrokerID(7), directory: UUID128(high: 1, low: 2),
        quorum: .init(host: "::1", port: 9792),
        address: "[::1]:9092")

    @Test("a response that is cut short, too long for its frame or out of order is an error")
    func damagedResponses() throws {
        let cases: [(ZooKeeperRequest, ZooKeeperReply)] = [
            (.getData("/a"), .node(Znode(data: Bytes("x"), version: 3, owner: 9, childCount: 2))),
            (.getChildren("/a"), .children(["1", "22"])),
        ]
        for (request, reply) in cases {
            var frame = Array(MockZooKeeper.frame(of: reply, to: request, 5).array.dropFirst(4))
            #expect(try request.reply(in: Bytes(frame), number: 5) == reply)
            #expect(throws: ZooKeeperFault.self) { try request.reply(in: Bytes(frame), number: 6) }
            // The last field of a Stat is not read.
            for count in 0..<frame.count - 8 {
                #expect(throws: ZooKeeperFault.self) {
                    try request.reply(in: Bytes(Array(frame.prefix(count))), number: 5)
                }
            }
            frame[16] = 0x7f
            #expect(throws: ZooKeeperFault.self) { try request.reply(in: Bytes(frame), number: 5) }
        }
        #expect(throws: ZooKeeperFault.self) {
            try ZooKeeperSession(response: Bytes([UInt8](repeating: 0, count: 37)))
        }
    }

    @Test("a record is read back whatever the cluster is called, and no prefix of it is one")
    func record() {
        let record = ClusterRecord(id: "a\"\\\n\u{e9}\u{1f426}", founders: [Self.member])
        #expect(ClusterRecord(record.data) == record)
        let bytes = record.data.array
        #expect(bytes.indices.allSatisfy { ClusterRecord(Bytes(Array(bytes.prefix($0)))) == nil })
    }

    @Test("a broker without a plain-text listener has no host and port for old tools")
    func listing() throws {
        let secure = BrokerListing.Listener(
            name: "IN", host: "::1", port: 1, securityProtocol: "SSL")
        let json = try JSONValue(
            BrokerListing([secure], rack: "a", since: Timestamp(rawValue: 5)).data)
        #expect(json["host"] == .null && json["port"] == .number("-1") && json["rack"]?.text == "a")
        #expect(json["endpoints"] == .array([.string("IN://[::1]:1")]))
        #expect(json["listener_security_protocol_map"]?["IN"]?.text == "SSL")
    }
}

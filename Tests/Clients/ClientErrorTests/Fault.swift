import ApusWireProtocol

/// What a `ModelBroker` does instead of responding properly.
enum Fault: Hashable, CustomStringConvertible {
    /// The request is refused, and not carried out.
    case code(Int16)
    /// A response whose fields all have their initial values.
    case empty
    /// A header, and nothing after it.
    case noBody
    case throttle
    /// The request is carried out, and its connection never responds again.
    case silence
    /// The request is carried out, and its connection is closed.
    case hangUp

    static let withoutCode: [Fault] = [.empty, .noBody, .throttle, .silence, .hangUp]

    /// Kafka's codes, and one that a later release might add.
    static let codes = ErrorCode.allCases.map(\.rawValue).filter { $0 != 0 } + [999]

    static func error(_ code: ErrorCode) -> Fault { .code(code.rawValue) }

    var description: String {
        switch self {
        case .code(let code): ErrorCode(rawValue: code)?.name ?? "error \(code)"
        case .empty: "an empty response"
        case .noBody: "a response without a body"
        case .throttle: "a throttle"
        case .silence: "silence"
        case .hangUp: "a closed connection"
        }
    }
}

/// Where a fault strikes.
struct Site: Hashable, CustomStringConvertible {
    /// Which of a response's error codes.
    enum Level { case whole, part, acknowledgement }

    let api: APIKey
    var level = Level.whole
    /// Whether a record has already been read or written.
    var isLater = false

    var description: String { "\(api) (\(level)\(isLater ? ", later" : ""))" }
}

/// The error codes for one response. It notes the levels that the response has.
final class ResponseCodes {
    private let fault: (level: Site.Level, code: Int16)?
    private(set) var levels: [Site.Level] = []

    init(_ fault: (level: Site.Level, code: Int16)? = nil) { self.fault = fault }

    var isRefused: Bool { fault != nil }
    var whole: Int16 { code(at: .whole) }
    var part: Int16 { code(at: .part) }
    var acknowledgement: Int16 { code(at: .acknowledgement) }

    private func code(at level: Site.Level) -> Int16 {
        if !levels.contains(level) { levels.append(level) }
        return fault?.level == level ? fault?.code ?? 0 : 0
    }
}

/// The versions that a `ModelBroker` offers.
enum Release: CaseIterable {
    case newest
    case kafka24

    func versions(of api: APIKey) -> ClosedRange<Int16>? {
        self == .newest ? api.api?.versions : Self.highestIn24[api].map { 0...$0 }
    }

    private static let highestIn24: [APIKey: Int16] = [
        .produce: 8, .fetch: 11, .listOffsets: 5, .metadata: 9, .offsetCommit: 8, .offsetFetch: 6,
        .findCoordinator: 3, .joinGroup: 6, .heartbeat: 4, .leaveGroup: 4, .syncGroup: 4,
        .describeGroups: 5, .listGroups: 3, .saslHandshake: 1, .apiVersions: 3, .createTopics: 5,
        .deleteTopics: 4, .deleteRecords: 1, .initProducerId: 2, .offsetForLeaderEpoch: 3,
        .addPartitionsToTxn: 1, .addOffsetsToTxn: 1, .endTxn: 1, .writeTxnMarkers: 0,
        .txnOffsetCommit: 2, .describeAcls: 1, .createAcls: 1, .deleteAcls: 1, .describeConfigs: 2,
        .describeLogDirs: 1, .saslAuthenticate: 1, .createPartitions: 1, .deleteGroups: 2,
        .electLeaders: 2, .incrementalAlterConfigs: 1, .alterPartitionReassignments: 0,
        .listPartitionReassignments: 0, .offsetDelete: 0,
    ]
}

/// A message or a part of one, whose type follows from where it is put.
func make<Message: WireMessage>(_ fill: (inout Message) -> Void) -> Message {
    var message = Message()
    fill(&message)
    return message
}

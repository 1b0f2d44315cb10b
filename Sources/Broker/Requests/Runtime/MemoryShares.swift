package import ApusNetworking
package import ApusSettings

/// What parts of a broker may take of the memory that it has for its clients (`memory.max`), in bytes.
///
/// Together they stay within it:
/// - Requests and responses have one half, `frames` and `kept`. The `unverified` and `abandoned` requests borrow
///   from that half (`loan`), and so add nothing.
/// - `groups`, `transactions`, `shareStates` and `producers` have seven sixteenths.
/// - The last sixteenth is for the running request, which needs `opened` or `answer`.
package struct MemoryShares: Sendable {
    /// Requests of which a part has come (`queued.max.request.bytes`).
    package let frames: Int
    /// Requests without an answer, and answers that are not sent.
    package let kept: Int
    /// One answer, records not counted.
    package let answer: Int
    /// What the compressed batches of one request may expand to.
    package let opened: Int
    /// What members say of themselves to their groups, and the groups' offsets.
    package let groups: Int
    /// Transactional ids, and the partitions of their transactions.
    package let transactions: Int
    /// What the share coordinator stores of share partitions.
    package let shareStates: Int
    /// Requests that wait for a transaction's coordinator on this broker. Those for other brokers take as much.
    let unverified: Int
    /// Short requests that still wait when their connection is closed. Long ones take as much.
    package let abandoned: Int
    /// What partitions remember of idempotent producers.
    package let producers: Int
    /// Archived records that consumers are reading. Those that are being uploaded take as much.
    package let archives: Int
    /// Not the process's own: pages of a burst that wait for their write-back.
    package let unwritten: Int
    /// Not bytes: things that one request may name. Each takes up to 700 bytes until it is answered.
    package let elements: Int
    /// Not bytes: connections in a handshake or a login. Each takes up to 200 KB.
    let strangers: Int
    package let loan = NetworkMemory.Loan()

    package init(_ configuration: BrokerConfiguration, of memory: Int) {
        frames = configuration.queuedMaxRequestBytes ?? memory / 4
        kept = memory / 4
        answer = memory / 16
        opened = memory / 16
        groups = memory / 8
        transactions = memory / 8
        shareStates = memory / 16
        unverified = memory / 16
        // Too few to fill the places at a coordinator.
        abandoned = min(memory / 16, 64 << 20)
        producers = memory / 8
        archives = memory / 8
        unwritten = memory / 8
        elements = min(max(memory / 4096, 30_000), AnswerRules.elementLimit)
        strangers = min(max(memory >> 20, 128), 4096)
    }

    /// The longest request: others have room beside it.
    package var longestRequest: Int { frames - frames / 4 }

    package var network: NetworkMemory { NetworkMemory(frames: frames, kept: kept, loan: loan) }
}

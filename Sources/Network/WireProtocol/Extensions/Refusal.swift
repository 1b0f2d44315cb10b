/// Why a part of a request cannot be done: Kafka's error code and our words.
package struct Refusal: Error, Equatable, Sendable {
    /// The longest sentence, in characters. It may quote what a client sent, and Kafka's clients
    /// cannot read an answer with a string of more than 32,767 bytes.
    private static let longestMessage = 2000

    package let code: ErrorCode
    package let message: String
    /// The numbers of those records of a batch that are at fault; none where it is the batch.
    package let records: [Int]

    package init(_ code: ErrorCode, _ message: String, records: [Int] = []) {
        self.code = code
        self.message =
            message.utf8.count <= Self.longestMessage
            ? message : message.prefix(Self.longestMessage) + "…"
        self.records = records
    }
}

/// A response with one error code for all that was asked.
package protocol RefusableResponse: ResponseMessage {
    init()
    var errorCode: Int16 { get set }
}

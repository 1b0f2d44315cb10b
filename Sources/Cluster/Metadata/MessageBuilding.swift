package import ApusWireProtocol

// Other modules call these unspecialised, so the paths of produce, fetch and commit do without them.

extension WireMessage {
    /// A message with Kafka's initial values, but for those that `fill` sets.
    package static func with(_ fill: (inout Self) -> Void) -> Self {
        var message = Self()
        fill(&message)
        return message
    }
}

extension Sequence {
    /// A message, or a part of one, for each element.
    package func messages<Message: WireMessage>(_ fill: (inout Message, Element) -> Void)
        -> [Message]
    {
        map { element in .with { fill(&$0, element) } }
    }
}

extension RefusableResponse {
    /// A response that refuses the whole request.
    package static func error(_ code: ErrorCode) -> Self { .with { $0.errorCode = code.rawValue } }
}

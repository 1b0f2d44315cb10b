/// How a client reads records.
public struct ConsumerSettings: Sendable {
    /// The defaults.
    public init() {}

    /// Takes over the properties that are meant for it.
    mutating func read(_ properties: inout PropertyReader) throws {}
}

/// Bytes that nobody else may see: a password, or what is made of one.
///
/// It cannot be printed, and it has no `==`, which stops at the first difference and so tells by its time how
/// much was right.
public struct Secret: Sendable, CustomStringConvertible, CustomDebugStringConvertible,
    CustomReflectable
{
    /// For what has to be sent or written down.
    public let exposed: [UInt8]

    public init(_ bytes: [UInt8]) { exposed = bytes }
    public init(_ text: String) { exposed = Array(text.utf8) }

    /// Whether both are the same, in a time that depends on the length of the other alone.
    public func matches(_ other: Secret) -> Bool {
        var difference = exposed.count ^ other.exposed.count
        for (index, byte) in other.exposed.enumerated() {
            difference |= Int(byte ^ (index < exposed.count ? exposed[index] : 0))
        }
        return difference == 0
    }

    public var description: String { "[hidden]" }
    public var debugDescription: String { "[hidden]" }
    public var customMirror: Mirror { Mirror(self, children: []) }
}

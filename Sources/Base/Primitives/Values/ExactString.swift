/// Text that is compared, hashed and sorted by its UTF-8 bytes, as names are in Kafka.
///
/// `String` treats canonically equivalent Unicode as equal: "é" as one scalar or as two, the Kelvin
/// sign and "K". A name from outside is therefore never the key of a table as a `String`, and two
/// names are compared as `left.exact == right.exact`. Tables with these keys also take a `String`.
public struct ExactString: Sendable, Hashable, Comparable, ExpressibleByStringLiteral,
    CustomStringConvertible, CustomDebugStringConvertible
{
    public let text: String

    @inlinable public init(_ text: String) { self.text = text }
    @inlinable public init(stringLiteral text: String) { self.text = text }

    public var description: String { text }
    public var debugDescription: String { text.debugDescription }

    @inlinable public static func == (left: Self, right: Self) -> Bool {
        left.text._isIdentical(to: right.text)
            || left.text.utf8.count == right.text.utf8.count && compare(left.text, right.text) == 0
    }

    @inlinable public static func < (left: Self, right: Self) -> Bool {
        compare(left.text, right.text) < 0
    }

    public func hash(into hasher: inout Hasher) {
        var text = text
        // Safe: the buffer is only read, inside the closure.
        text.withUTF8 { unsafe hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
        // No UTF-8 has this byte, so two names in one key cannot run into each other.
        hasher.combine(UInt8.max)
    }

    /// Unlike `String.hasPrefix`, also true if the prefix ends inside a character.
    public func hasPrefix(_ prefix: String) -> Bool { text.utf8.starts(with: prefix.utf8) }

    /// Negative, zero or positive, as `left` sorts before, with or after `right`.
    @usableFromInline static func compare(_ left: String, _ right: String) -> Int {
        var (left, right) = (left, right)
        // Safe: the buffers are only read, inside the closures and up to the shorter one's end.
        return left.withUTF8 { left in
            right.withUTF8 { right in
                let shared = min(left.count, right.count)
                guard shared > 0, let first = left.baseAddress, let second = right.baseAddress
                else { return left.count - right.count }
                let order = unsafe PosixBytes.compare(first, second, count: shared)
                return order == 0 ? left.count - right.count : Int(order)
            }
        }
    }
}

extension String {
    /// The form in which a name is compared, hashed and sorted.
    @inlinable public var exact: ExactString { ExactString(self) }
}

extension Sequence<String> {
    public var exactSet: Set<ExactString> { Set(lazy.map(\.exact)) }

    public func sortedByBytes() -> [String] { sorted { $0.exact < $1.exact } }

    public func contains(exactly name: String) -> Bool { contains { $0.exact == name.exact } }
}

extension Sequence<ExactString> {
    /// The names as strings, ascending by their bytes.
    public var sortedTexts: [String] { sorted().map(\.text) }
}

extension Dictionary where Key == ExactString {
    @inlinable public subscript(name: String) -> Value? {
        get { self[name.exact] }
        _modify { yield &self[name.exact] }
    }

    @inlinable public subscript(name: String, default value: @autoclosure () -> Value) -> Value {
        get { self[name.exact, default: value()] }
        _modify { yield &self[name.exact, default: value()] }
    }

    @discardableResult @inlinable public mutating func removeValue(forKey name: String) -> Value? {
        removeValue(forKey: name.exact)
    }
}

extension Set<ExactString> {
    @inlinable public func contains(_ name: String) -> Bool { contains(name.exact) }

    @discardableResult @inlinable
    public mutating func insert(_ name: String) -> (inserted: Bool, memberAfterInsert: Element) {
        insert(name.exact)
    }

    @discardableResult @inlinable public mutating func remove(_ name: String) -> Element? {
        remove(name.exact)
    }
}

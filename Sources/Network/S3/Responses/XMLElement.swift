package import ApusPrimitives

/// An XML document, as far as S3's responses need: elements and their text. Attributes are skipped, a name loses its
/// namespace prefix, and a document type is refused, so no entity can expand.
package struct XMLElement: Equatable, Sendable {
    package static let depthLimit = 16
    /// A page of 1,000 keys has about 10,000.
    package static let elementLimit = 100_000

    package let name: String
    package private(set) var children: [XMLElement] = []
    private var content: [UInt8] = []

    /// What stands directly in it, with its blanks.
    package var text: String { String(decoding: content, as: UTF8.self) }

    /// The first child of that name.
    package subscript(name: String) -> XMLElement? { children.first { $0.name == name } }

    private init(name: String) { self.name = name }

    /// The root. nil if the document is malformed, incomplete or beyond the limits.
    package init?(_ document: Bytes) {
        var scanner = XMLScanner(rest: document.array[...])
        // The first entry stands for the document.
        var open = [XMLElement(name: "")]
        var count = 0
        while !scanner.rest.isEmpty {
            guard let token = scanner.next() else { return nil }
            switch token {
            case .text(let text): open[open.count - 1].content += text
            case .start(let name, let isEmpty):
                count += 1
                guard count <= Self.elementLimit, open.count <= Self.depthLimit else { return nil }
                let element = XMLElement(name: name)
                if isEmpty {
                    open[open.count - 1].children.append(element)
                } else {
                    open.append(element)
                }
            case .end(let name):
                guard open.count > 1, let element = open.popLast(), element.name == name else {
                    return nil
                }
                open[open.count - 1].children.append(element)
            }
        }
        guard open.count == 1, open[0].children.count == 1 else { return nil }
        self = open[0].children[0]
    }
}

private struct XMLScanner {
    enum Token {
        case start(String, isEmpty: Bool)
        case end(String)
        case text(ArraySlice<UInt8>)
    }

    private static let entities: [String: UInt8] = [
        "amp": 0x26, "lt": 0x3c, "gt": 0x3e, "quot": 0x22, "apos": 0x27,
    ]

    var rest: ArraySlice<UInt8>

    /// Consumes at least one byte. nil if the input is malformed.
    mutating func next() -> Token? {
        if skip("&") { return take(until: ";").flatMap(Self.character).map { .text($0[...]) } }
        guard skip("<") else { return .text(take { $0 != 0x3c && $0 != 0x26 }) }
        if skip("?") { return take(until: "?>").map { _ in .text([]) } }
        if skip("!--") { return take(until: "-->").map { _ in .text([]) } }
        if skip("![CDATA[") { return take(until: "]]>").map { .text($0) } }
        let isEnd = skip("/")
        let written = take { $0 > 0x20 && $0 < 0x7f && $0 != 0x2f && $0 != 0x3e }
        guard let local = written.split(separator: 0x3a).last, written.first != 0x21,
            let isEmpty = skipAttributes()
        else { return nil }
        let name = String(decoding: local, as: UTF8.self)
        return isEnd ? .end(name) : .start(name, isEmpty: isEmpty)
    }

    /// Returns whether the tag ends with `/>`.
    private mutating func skipAttributes() -> Bool? {
        var last: UInt8 = 0
        while let byte = rest.popFirst() {
            if byte == 0x3e { return last == 0x2f }
            if byte == 0x22 || byte == 0x27 {
                _ = take { $0 != byte }
                _ = rest.popFirst()
            }
            last = byte
        }
        return nil
    }

    private static func character(_ reference: ArraySlice<UInt8>) -> [UInt8]? {
        guard reference.count <= 10 else { return nil }
        let name = String(decoding: reference, as: UTF8.self)
        guard name.hasPrefix("#") else { return entities[name].map { [$0] } }
        let number =
            name.hasPrefix("#x") ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst())
        return number.flatMap { Unicode.Scalar($0) }.map { Array(String($0).utf8) }
    }

    private mutating func skip(_ text: String) -> Bool {
        guard rest.first == text.utf8.first, rest.starts(with: text.utf8) else { return false }
        rest.removeFirst(text.utf8.count)
        return true
    }

    private mutating func take(while isWanted: (UInt8) -> Bool) -> ArraySlice<UInt8> {
        let part = rest.prefix(while: isWanted)
        rest.removeFirst(part.count)
        return part
    }

    /// Consumes `end` too.
    private mutating func take(until end: String) -> ArraySlice<UInt8>? {
        let all = rest
        while !rest.isEmpty {
            let position = rest.startIndex
            if skip(end) { return all[..<position] }
            rest.removeFirst()
        }
        return nil
    }
}

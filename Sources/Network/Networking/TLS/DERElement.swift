/// One value of ASN.1 in its DER encoding.
struct DERElement {
    struct Malformed: Error {}

    let tag: UInt8
    let content: ArraySlice<UInt8>
    /// With tag and length.
    let encoded: ArraySlice<UInt8>

    /// The elements that follow each other in `bytes`.
    static func all(in bytes: ArraySlice<UInt8>) throws -> [DERElement] {
        var (found, rest) = ([DERElement](), bytes)
        while let tag = rest.popFirst() {
            let start = rest.startIndex - 1
            guard var length = rest.popFirst().map({ Int($0) }) else { throw Malformed() }
            if length >= 0x80 {
                let digits = length - 0x80
                guard (1...3).contains(digits), digits <= rest.count else { throw Malformed() }
                length = rest.prefix(digits).reduce(0) { $0 << 8 | Int($1) }
                rest.removeFirst(digits)
            }
            guard length <= rest.count else { throw Malformed() }
            let content = rest.prefix(length)
            found.append(
                DERElement(tag: tag, content: content, encoded: bytes[start..<content.endIndex]))
            rest.removeFirst(length)
        }
        return found
    }
}

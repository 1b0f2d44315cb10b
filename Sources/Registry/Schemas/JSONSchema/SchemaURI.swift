internal import ApusPrimitives

/// The value of a `$ref` or an `$id`. It only names a schema: nothing is ever fetched.
struct SchemaURI {
    /// All before the `#`.
    let resource: String
    /// All after it, with percent escapes undone.
    let fragment: String

    private static let slash = UInt8(ascii: "/")

    /// A percent sign without two hexadecimal digits stands for itself.
    ///
    /// - Parameter takesShortEscapes: one digit is enough at the end or after a sign. Stored schemas may rely on that.
    init(_ text: String, takesShortEscapes: Bool = false) {
        let parts = text.utf8.split(
            separator: UInt8(ascii: "#"), maxSplits: 1, omittingEmptySubsequences: false)
        resource = String(decoding: parts[0], as: UTF8.self)
        let bytes = PercentEncoding.decoded(parts.dropFirst().joined()) { rest in
            guard takesShortEscapes,
                let byte = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
            else { return UInt8(ascii: "%") }
            rest = rest.dropFirst(2)
            return byte
        }
        fragment = String(decoding: bytes ?? [], as: UTF8.self)
    }

    /// The steps of the fragment if it is a JSON pointer, and nil if it is an anchor.
    var pointer: [String]? {
        guard fragment.isEmpty || fragment.utf8.first == Self.slash else { return nil }
        return fragment.utf8.split(separator: Self.slash, omittingEmptySubsequences: false)
            .dropFirst().map { step in
                var bytes: [UInt8] = []
                var isEscaped = false
                for byte in step {
                    if isEscaped { bytes.removeLast() }
                    bytes.append(
                        !isEscaped
                            ? byte : byte == UInt8(ascii: "1") ? Self.slash : UInt8(ascii: "~"))
                    isEscaped = !isEscaped && byte == UInt8(ascii: "~")
                }
                return String(decoding: bytes, as: UTF8.self)
            }
    }

    /// The resource as RFC 3986 resolves it. `base` may be relative itself, or empty.
    func resource(from base: String) -> String {
        if resource.isEmpty { return base }
        let (own, outer) = (Parts(resource), Parts(base))
        var result = own
        if own.scheme.isEmpty {
            result.scheme = outer.scheme
            if own.authority.isEmpty {
                result.authority = outer.authority
                if own.path.isEmpty {
                    result.path = outer.path
                } else if own.path.first != Self.slash {
                    let folder = outer.path.lastIndex(of: Self.slash).map { outer.path[...$0] }
                    result.path =
                        (folder ?? (outer.authority.isEmpty ? [] : [Self.slash])) + own.path
                }
            }
        }
        let bytes = [result.scheme, result.authority, Self.withoutDots(result.path), result.query]
            .joined()
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func withoutDots(_ path: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var kept: [ArraySlice<UInt8>] = []
        for segment in path.split(separator: slash, omittingEmptySubsequences: false) {
            if segment.elementsEqual("..".utf8) {
                if kept.last?.isEmpty == false { kept.removeLast() }
            } else if !segment.elementsEqual(".".utf8) {
                kept.append(segment)
            }
        }
        return ArraySlice(kept.joined(separator: [slash]))
    }

    /// Each with its punctuation.
    private struct Parts {
        var scheme, authority, path, query: ArraySlice<UInt8>

        init(_ text: String) {
            var rest = Array(text.utf8)[...]
            let head = rest.prefix { !":/?".utf8.contains($0) }
            scheme =
                rest.dropFirst(head.count).first == UInt8(ascii: ":")
                ? rest.prefix(head.count + 1) : []
            rest = rest.dropFirst(scheme.count)
            let host = rest.dropFirst(2).prefix { !"/?".utf8.contains($0) }
            authority = rest.starts(with: "//".utf8) ? rest.prefix(2 + host.count) : []
            rest = rest.dropFirst(authority.count)
            path = rest.prefix { $0 != UInt8(ascii: "?") }
            query = rest.dropFirst(path.count)
        }
    }
}

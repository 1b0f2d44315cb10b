internal import ApusLogEngine
internal import ApusPrimitives

/// Reads what a caller gives as the directory of a store, a backup or a restore.
enum StorePath {
    private static let scheme = "file:"
    private static let slash = UInt8(ascii: "/")

    /// The path that a `file:` URL names (RFC 8089). Any other text is a path already, and so is a URL under
    /// whose own spelling a store or a backup is found.
    ///
    /// - Throws: `io` for an empty path, and for a URL that names no directory of this machine.
    static func of(_ text: String) throws(LogStoreError) -> String {
        guard !text.isEmpty else {
            throw .io(
                path: text, reason: "the path is empty; write \".\" for the working directory")
        }
        guard lowercased(text.utf8.prefix(scheme.utf8.count)) == scheme,
            (try? PosixFileSystem().attributes(text + "/" + LogDirectory.lockName)) == nil
        else { return text }
        func refusal(_ reason: String) -> LogStoreError {
            .io(path: text, reason: "cannot use the URL \"\(text.printable)\": \(reason)")
        }
        var rest = Array(text.utf8).dropFirst(scheme.utf8.count)
        if rest.starts(with: [slash, slash]) {
            let host = rest.dropFirst(2).prefix { $0 != slash }
            guard host.isEmpty || lowercased(host) == "localhost" else {
                throw refusal("it names another host; an absolute path begins with file:///")
            }
            rest = rest.dropFirst(2 + host.count)
        }
        // To ignore a query such as SQLite's `mode=ro` would do what the caller has ruled out.
        guard !rest.contains(where: "?#".utf8.contains) else {
            throw refusal("it takes no query or fragment; write ? as %3F, and # as %23")
        }
        while rest.count > 1, rest.last == slash { rest.removeLast() }
        guard let bytes = PercentEncoding.decoded(rest) else {
            throw refusal("a % lacks its two digits; write % itself as %25")
        }
        guard !bytes.isEmpty, !bytes.contains(0),
            let path = String(validating: bytes, as: UTF8.self)
        else { throw refusal("its path is empty, is not UTF-8, or has a zero byte") }
        return path
    }

    private static func lowercased(_ bytes: some Collection<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self).lowercased()
    }
}

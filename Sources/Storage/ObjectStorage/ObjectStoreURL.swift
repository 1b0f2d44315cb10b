internal import ApusPrimitives

/// Where objects are kept: the value of `remote.storage.url`.
///
///     s3://bucket/prefix?region=eu-west-1
///     http://host:9000/bucket/prefix?addressing=virtual&sse=AES256
///     file:///var/archive
package enum ObjectStoreURL: Sendable, Hashable, CustomStringConvertible {
    /// The path is as it was written, without percent-decoding.
    case directory(String)
    case bucket(Bucket)

    package struct Bucket: Sendable, Hashable {
        /// nil for AWS.
        package let endpoint: Endpoint?
        package let name: String
        /// Percent-decoded, without a slash at either end. It may be empty.
        package let prefix: String
        package let parameters: Parameters
    }

    package struct Endpoint: Sendable, Hashable {
        package let usesTLS: Bool
        /// An IPv6 address has no brackets.
        package let host: String
        package let port: UInt16

        /// As in a URL and in the `Host` header: without the scheme's own port.
        package var authority: String {
            let name = host.contains(":") ? "[\(host)]" : host
            return port == (usesTLS ? 443 : 80) ? name : "\(name):\(port)"
        }
    }

    /// What is wrong with a URL. It never quotes the URL, which may hold a secret.
    package struct Invalid: Error, Sendable, Hashable, CustomStringConvertible {
        package let description: String

        init(_ description: String) { self.description = description }
    }

    /// Leaves room for the keys of an archive within S3's 1,024 bytes.
    private static let prefixLimit = 512

    package init(_ text: String) throws(Invalid) {
        let scheme = text.prefix { $0 != ":" }.lowercased()
        let afterScheme = text.drop { $0 != ":" }
        guard afterScheme.hasPrefix("://"), ["s3", "http", "https", "file"].contains(scheme) else {
            throw Invalid("the URL must begin with s3://, https://, http:// or file://")
        }
        guard !text.unicodeScalars.contains(where: \.isObeyed) else {
            throw Invalid("the URL has a control character")
        }
        let rest = afterScheme.dropFirst(3)
        if scheme == "file" {
            let parts = rest.split(separator: "/")
            guard !parts.isEmpty else { throw Invalid("the URL names no directory") }
            self = .directory((rest.hasPrefix("/") ? "/" : "") + parts.joined(separator: "/"))
        } else {
            self = .bucket(try Self.bucket(rest, scheme: scheme))
        }
    }

    package var description: String {
        switch self {
        case .directory(let path): return "file://" + path
        case .bucket(let bucket):
            let start = bucket.endpoint.map { "http\($0.usesTLS ? "s" : "")://\($0.authority)/" }
            let prefix = bucket.prefix.isEmpty ? "" : "/" + bucket.prefix
            return (start ?? "s3://") + bucket.name + prefix
        }
    }

    private static func bucket(_ text: Substring, scheme: String) throws(Invalid) -> Bucket {
        // Anywhere, because a secret key may have a slash in it.
        guard !text.contains("@") else {
            throw Invalid(
                "the URL must not hold credentials: give them as settings or in the environment, "
                    + "and write an @ in the prefix as %40")
        }
        guard !text.contains("#") else { throw Invalid("write a # in the URL as %23") }
        let path = text.prefix { $0 != "?" }
        guard !path.hasPrefix("/") else {
            throw Invalid("the URL names no \(scheme == "s3" ? "bucket" : "host")")
        }
        var parts = path.split(separator: "/")[...]
        var endpoint: Endpoint?
        if scheme != "s3" {
            endpoint = try Self.endpoint(parts.popFirst() ?? "", usesTLS: scheme == "https")
        }
        guard let name = parts.popFirst() else { throw Invalid("the URL names no bucket") }
        guard isName(name), name.first != "." else {
            throw Invalid("a bucket's name has 1 to 255 letters, digits, dots and hyphens")
        }
        let prefix = try decoded(parts.joined(separator: "/"))
        guard prefix.isEmpty || (prefix.isObjectKey && prefix.utf8.count <= prefixLimit) else {
            throw Invalid(
                "the URL's prefix has at most \(prefixLimit) bytes, and no part that is . or ..")
        }
        return Bucket(
            endpoint: endpoint, name: String(name), prefix: prefix,
            parameters: try Parameters(text[path.endIndex...].dropFirst()))
    }

    private static func endpoint(_ text: Substring, usesTLS: Bool) throws(Invalid) -> Endpoint {
        var host = text.prefix { $0 != ":" }
        var rest = text[host.endIndex...]
        var isValid = isName(host)
        if text.hasPrefix("["), let close = text.firstIndex(of: "]") {
            (host, rest) = (text[..<close].dropFirst(), text[close...].dropFirst())
            isValid =
                host.contains(":")
                && host.allSatisfy { $0.isASCII && ($0.isHexDigit || $0 == ":" || $0 == ".") }
        }
        guard isValid else { throw Invalid("the URL's host is not a name or an address") }
        var port: UInt16 = usesTLS ? 443 : 80
        if !rest.isEmpty {
            let digits = rest.dropFirst()
            guard rest.first == ":", digits.first != "+", let number = UInt16(digits), number > 0
            else { throw Invalid("the URL's port is not a number from 1 to 65535") }
            port = number
        }
        return Endpoint(usesTLS: usesTLS, host: host.lowercased(), port: port)
    }

    static func isName(_ text: Substring) -> Bool {
        (1...255).contains(text.utf8.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }

    private static func decoded(_ text: String) throws(Invalid) -> String {
        guard let bytes = PercentEncoding.decoded(text.utf8) else {
            throw Invalid("write a % in the URL as %25")
        }
        guard let decoded = Bytes(bytes).text else {
            throw Invalid("the URL's prefix is not UTF-8")
        }
        return decoded
    }
}

extension String {
    /// Whether this may be the key of an object. See `ObjectStore`.
    package var isObjectKey: Bool {
        utf8.count <= 1024 && !unicodeScalars.contains(where: \.isObeyed)
            && keyParts.allSatisfy { !$0.isEmpty && $0 != "." && $0 != ".." }
    }

    /// Splits at the byte: a slash with a combining mark after it is still a slash in a path.
    var keyParts: [String] {
        utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }
}

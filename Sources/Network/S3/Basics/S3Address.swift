internal import ApusHTTP
internal import ApusNetworking
internal import ApusObjectStorage

/// Where a bucket is, with what its URL leaves open taken from the environment.
struct S3Address: Sendable, CustomStringConvertible {
    private enum Server: Sendable {
        case aws(AWSHosts)
        /// It is used as it is given, whatever the variables say about FIPS and IPv6.
        case named(scheme: String, authority: String)
    }

    let bucket: String
    /// Empty, or it ends with a slash.
    let prefix: String
    /// The first guess. A server may name another.
    let region: String
    let parameters: ObjectStoreURL.Parameters
    private let server: Server
    /// Whether the bucket is part of the host's name. Otherwise it begins the path.
    private let isVirtualHosted: Bool

    init(_ url: String, variables: [String: String]) throws(S3Error) {
        let parsed: ObjectStoreURL
        do { parsed = try ObjectStoreURL(url) } catch { throw S3Error(error.description) }
        guard case .bucket(let named) = parsed else {
            throw S3Error("the URL must begin with s3://, https:// or http://")
        }
        bucket = named.name
        prefix = named.prefix.isEmpty ? "" : named.prefix + "/"
        parameters = named.parameters
        let inherited = variables.value("AWS_REGION") ?? variables.value("AWS_DEFAULT_REGION")
        region = named.parameters.region ?? inherited ?? "us-east-1"
        guard Self.isRegion(region) else {
            throw S3Error("AWS_REGION: expected a name such as eu-west-1")
        }
        server = try Self.server(of: named, in: region, variables)
        isVirtualHosted = try Self.isVirtualHosted(named, on: server)
    }

    private static func server(
        of named: ObjectStoreURL.Bucket, in region: String, _ variables: [String: String]
    ) throws(S3Error) -> Server {
        if let endpoint = named.endpoint {
            let labels = endpoint.host.split(separator: ".")
            let namesBucket = labels.dropFirst().contains { $0 == "s3" || $0.hasPrefix("s3-") }
            if namesBucket, labels.contains("amazonaws"), !labels.contains("vpce") {
                throw S3Error("the URL has the bucket in the host's name; write s3://bucket/prefix")
            }
            return .named(
                scheme: endpoint.usesTLS ? "https" : "http", authority: endpoint.authority)
        }
        guard let url = try variables.endpoint(of: "S3") else {
            return .aws(try AWSHosts(variables, region: region))
        }
        let scheme = url.prefix { $0 != ":" }
        return .named(scheme: String(scheme), authority: String(url.dropFirst(scheme.count + 3)))
    }

    /// Unless the URL chooses, only AWS has the bucket in the host's name, and only if its certificate
    /// would match that.
    private static func isVirtualHosted(_ named: ObjectStoreURL.Bucket, on server: Server)
        throws(S3Error) -> Bool
    {
        let fitsHost =
            named.name.count <= 63 && !named.name.contains { $0 == "_" || $0.isUppercase }
        guard let addressing = named.parameters.addressing else {
            guard case .aws = server else { return false }
            return fitsHost && !named.name.contains(".")
        }
        if addressing == .path { return false }
        guard fitsHost else {
            throw S3Error(
                "addressing=virtual needs a bucket's name of at most 63 small letters, digits, "
                    + "dots and hyphens")
        }
        if case .named(_, let authority) = server,
            authority.hasPrefix("[") || !authority.contains(where: \.isLetter)
        {
            throw S3Error("addressing=virtual needs the server's name, not its IP address")
        }
        return true
    }

    /// Without a query, and without a slash at its end.
    var description: String {
        var start = "s3:/"
        if case .named(let scheme, let authority) = server { start = "\(scheme)://\(authority)" }
        return String("\(start)/\(bucket)/\(prefix)".dropLast())
    }

    var isEncrypted: Bool {
        if case .named(let scheme, _) = server { scheme == "https" } else { true }
    }

    /// The bucket's URL.
    func url(in region: String) -> String {
        let (scheme, host) =
            switch server {
            case .aws(let hosts): ("https", hosts.s3(in: region))
            case .named(let scheme, let authority): (scheme, authority)
            }
        return isVirtualHosted ? "\(scheme)://\(bucket).\(host)" : "\(scheme)://\(host)/\(bucket)"
    }

    /// A key of the bucket without the prefix. nil if it does not have it.
    func relative(_ key: String) -> String? {
        guard key.utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    /// A region becomes part of a host's name, so it has no dot and no slash.
    static func isRegion(_ text: String) -> Bool {
        (1...255).contains(text.utf8.count)
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
    }
}

extension [String: String] {
    /// An empty variable counts as not set.
    func value(_ name: String) -> String? { self[name]?.trimmedOrNil }

    /// The server that takes the place of one of AWS's services, without a slash at its end.
    func endpoint(of service: String) throws(S3Error) -> String? {
        for name in ["AWS_ENDPOINT_URL_\(service)", "AWS_ENDPOINT_URL"] {
            guard let url = value(name) else { continue }
            guard let address = try? HTTPAddress(url), address.target == "/" else {
                throw S3Error("\(name): expected http[s]://host[:port]")
            }
            return "\(address.isEncrypted ? "https" : "http")://\(address.authority.lowercased())"
        }
        return nil
    }
}

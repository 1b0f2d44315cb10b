internal import ApusNetworking
internal import ApusObjectStorage

/// Where a bucket is, with what its URL leaves open taken from the environment.
struct S3Address: Sendable, CustomStringConvertible {
    let bucket: String
    /// Empty, or it ends with a slash.
    let prefix: String
    /// The first guess. A server may name another.
    let region: String
    /// Scheme, host and port. nil for AWS.
    private let server: String?

    init(_ url: String, variables: [String: String]) throws(S3Error) {
        let parsed: ObjectStoreURL
        do { parsed = try ObjectStoreURL(url) } catch { throw S3Error(error.description) }
        guard case .bucket(let named) = parsed else {
            throw S3Error("the URL must begin with s3://, https:// or http://")
        }
        if let endpoint = named.endpoint {
            let labels = endpoint.host.split(separator: ".")
            let namesBucket = labels.dropFirst().contains { $0 == "s3" || $0.hasPrefix("s3-") }
            if namesBucket, labels.contains("amazonaws"), !labels.contains("vpce") {
                throw S3Error("the URL has the bucket in the host's name; write s3://bucket/prefix")
            }
            server = "\(endpoint.usesTLS ? "https" : "http")://\(endpoint.authority)"
        } else {
            server = try variables.endpoint(of: "S3")
        }
        bucket = named.name
        prefix = named.prefix.isEmpty ? "" : named.prefix + "/"
        let inherited = variables.value("AWS_REGION") ?? variables.value("AWS_DEFAULT_REGION")
        region = named.region ?? inherited ?? "us-east-1"
        guard Self.isRegion(region) else {
            throw S3Error("AWS_REGION: expected a name such as eu-west-1")
        }
    }

    /// Without a query, and without a slash at its end.
    var description: String { String("\(server ?? "s3:/")/\(bucket)/\(prefix)".dropLast()) }

    var isEncrypted: Bool { server?.hasPrefix("https") ?? true }

    /// The bucket's URL. On AWS the bucket is part of the host's name, unless no certificate would match that.
    func url(in region: String) -> String {
        if let server { return "\(server)/\(bucket)" }
        let host = Self.host(of: "s3", in: region)
        let isLabel = bucket.count <= 63 && !bucket.contains { "._".contains($0) || $0.isUppercase }
        return isLabel ? "https://\(bucket).\(host)" : "https://\(host)/\(bucket)"
    }

    /// A key of the bucket without the prefix. nil if it does not have it.
    func relative(_ key: String) -> String? {
        guard key.utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    static func host(of service: String, in region: String) -> String {
        let ending = region.hasPrefix("cn-") ? "com.cn" : region.hasPrefix("eusc-") ? "eu" : "com"
        return "\(service).\(region).amazonaws.\(ending)"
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

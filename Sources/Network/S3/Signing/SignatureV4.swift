internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// What a request says before it is signed. A retry signs it again.
struct S3Request: Sendable {
    var method: String
    /// The whole key in the bucket, not yet percent-encoded. Empty for the bucket itself.
    var key: String
    /// Not yet percent-encoded.
    var query: [(name: String, value: String)] = []
    /// Names in lower case. All are signed.
    var fields: [(name: String, value: String)] = []
    var body: [Bytes] = []
    /// The MD5 by which the server checks the body; nil for a request without one.
    var digest: [UInt8]?
    var byteLimit = 64 << 10
}

/// AWS Signature Version 4, as S3 uses it: the path is encoded once and never normalised.
struct SignatureV4 {
    private static let algorithm = "AWS4-HMAC-SHA256"
    private static let emptyDigest = hex(SHA2.sha256.digest([]))

    let key: AccessKey
    let region: String
    let time: Timestamp

    /// - Parameter bucket: the bucket's URL without a slash at its end.
    func call(for request: S3Request, in bucket: String) throws(HTTPFailure) -> HTTPCall {
        let path = HTTPAddress.escaped(request.key, keepingSlashes: true)
        let query = request.query.map {
            (HTTPAddress.escaped($0.name), HTTPAddress.escaped($0.value))
        }
        .sorted { $0 < $1 }.map { "\($0)=\($1)" }.joined(separator: "&")
        let object = path.isEmpty ? bucket : "\(bucket)/\(path)"
        let address = try HTTPAddress(query.isEmpty ? object : "\(object)?\(query)")

        // 20130524T000000Z
        let stamp = String(UTCTime.text(time).prefix(19).filter { $0 != "-" && $0 != ":" }) + "Z"
        var fields = request.fields
        var content = Self.emptyDigest
        if let digest = request.digest {
            content = "UNSIGNED-PAYLOAD"
            fields.append(("content-md5", Base64.encode(digest)))
        }
        fields.append(("x-amz-content-sha256", content))
        fields.append(("x-amz-date", stamp))
        if let token = key.token {
            fields.append(("x-amz-security-token", String(decoding: token.exposed, as: UTF8.self)))
        }

        let signed = (fields + [("host", address.authority)]).sorted { $0.name < $1.name }
        let names = signed.map(\.name).joined(separator: ";")
        let lines = signed.map {
            "\($0.name):\($0.value.split(separator: " ").joined(separator: " "))\n"
        }
        let resource = String(address.target.prefix { $0 != "?" })
        let canonical = [request.method, resource, query, lines.joined(), names, content]
        fields.append(("authorization", authorization(canonical, names: names, stamp: stamp)))
        return HTTPCall(
            request.method, address, fields: fields, body: request.body.map { .bytes($0) },
            byteLimit: request.byteLimit)
    }

    private func authorization(_ canonical: [String], names: String, stamp: String) -> String {
        let parts = [String(stamp.prefix(8)), region, "s3", "aws4_request"]
        let scope = parts.joined(separator: "/")
        let digest = Self.hex(SHA2.sha256.digest(Array(canonical.joined(separator: "\n").utf8)))
        let text = "\(Self.algorithm)\n\(stamp)\n\(scope)\n\(digest)"
        // Each part of the scope narrows the key, and the last key signs the text.
        let signature = (parts + [text]).reduce(Array("AWS4".utf8) + key.secret.exposed) {
            SHA2.sha256.authenticate(Array($1.utf8), key: $0)
        }
        return "\(Self.algorithm) Credential=\(key.id)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(Self.hex(signature))"
    }

    private static func hex(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}

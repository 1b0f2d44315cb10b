import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusS3

/// Host names are only computed, or told to a proxy on loopback that goes no further.
@Suite("Encryption, virtual hosts, FIPS and IPv6") struct BucketKindTests {
    private static let key = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "hush"]

    private func store(_ url: String, by server: MockServer, _ variables: [String: String] = [:])
        throws -> S3Store
    {
        var options = S3Options()
        options.variables = Self.key.merging(variables) { $1 }
        (options.silenceMilliseconds, options.retryMilliseconds) = (HangDeadline.milliseconds, 0)
        return try S3Store(url: url, options: options, network: nil, world: server.world)
    }

    /// The bucket's URL, or why there is none.
    private func resolve(_ url: String, _ variables: [String: String] = [:]) -> String {
        do {
            let address = try S3Address(url, variables: variables)
            return address.url(in: address.region)
        } catch { return error.description }
    }

    @Test(
        "an upload asks for the URL's encryption under its signature, and a read does not",
        arguments: [
            ("sse=AES256", "AES256", nil), ("region=r&sse=aws:kms:dsse", "aws:kms:dsse", nil),
            (
                "sse-kms-key-id=arn:aws:kms:r:1:key/a-b&sse=aws:kms", "aws:kms",
                "arn:aws:kms:r:1:key/a-b"
            ),
        ] as [(String, String, String?)])
    func encryption(query: String, method: String, key: String?) throws {
        let name = "x-amz-server-side-encryption"
        let server = try MockServer([.status(200, "abc", "ETag: 1", "\(name): \(method)")])
        let store = try store("\(server.url)/bucket?\(query)", by: server)
        try store.write()
        #expect(try store.read() == "abc")
        let (put, get) = (server.requests[0].fields, server.requests[1].fields)
        #expect(put[name] == method && put[name + "-aws-kms-key-id"] == key)
        let signed = key == nil ? name : "\(name);\(name)-aws-kms-key-id"
        #expect(put["authorization"]?.contains(";\(signed), Signature=") == true)
        #expect(!get.keys.contains { $0.hasPrefix(name) })
    }

    @Test("a refusal or an ignored request names the parameter that helps")
    func advice() throws {
        let cases: [(String, MockServer.Answer, String)] = [
            ("?sse=AES256", .stored, "without confirming its encryption"),
            ("", .error(403, "AccessDenied"), "add sse=AES256 or sse=aws:kms"),
            ("?sse=aws:kms", .error(403, "AccessDenied"), "kms:GenerateDataKey"),
            ("", .error(403, "SecondLevelDomainForbidden"), "add addressing=virtual"),
        ]
        let server = try MockServer(cases.map(\.1))
        for (query, _, words) in cases {
            let text = sentence { try store("\(server.url)/bucket\(query)", by: server).write() }
            #expect(text.contains(words), "\(text)")
        }
    }

    @Test(
        "parameters choose where the bucket is named, and wrong ones are refused",
        arguments: [
            ("https://a.test:9/logs/p?addressing=virtual", "https://logs.a.test:9"),
            ("s3://my.logs?addressing=virtual", "http://my.logs.b.test:8"),
            ("s3://logs?addressing=path", "http://b.test:8/logs"),
            ("http://127.0.0.1:9/logs?addressing=virtual", "not its IP address"),
            ("http://[::a]/logs?addressing=virtual", "not its IP address"),
            ("s3://Logs?addressing=virtual", "dots and hyphens"),
            ("s3://logs?addressing=host", "virtual or path"),
            ("s3://logs?sse=aes256", "aws:kms or aws:kms:dsse"),
            ("s3://logs?sse=AES256&sse-kms-key-id=k", "sse=aws:kms:dsse"),
            ("s3://logs?sse=aws:kms&sse-kms-key-id=a b", "ARN or alias"),
            ("s3://logs?sse=aws:kms&sse-kms-key-id=", "ARN or alias"),
            ("s3://logs?region=a&region=b", "region twice"),
        ])
    func parameters(url: String, expected: String) {
        let found = resolve(url, ["AWS_ENDPOINT_URL": "http://b.test:8"])
        #expect(found.hasSuffix(expected), "\(found)")
    }

    @Test("a virtual-hosted request goes to the bucket's own host")
    func virtualHost() throws {
        let proxy = try MockServer([.status(403)])
        let store = try store(
            "https://store.test/logs/p?addressing=virtual", by: proxy, ["HTTPS_PROXY": proxy.url])
        #expect(sentence { try store.write() }.contains("403"))
        #expect(proxy.requests.map(\.target) == ["logs.store.test:443"])
        #expect(store.location == "https://store.test/logs/p")
    }

    @Test(
        "the FIPS and dual-stack names of S3 and STS are those that botocore computes",
        arguments: [
            ("us-east-2 true false", "s3-fips.R.amazonaws.com sts-fips.R.amazonaws.com"),
            ("us-east-2 false TRUE", "s3.dualstack.R.amazonaws.com sts.R.api.aws"),
            ("us-east-2 true true", "s3-fips.dualstack.R.amazonaws.com sts-fips.R.api.aws"),
            ("us-gov-west-1 true false", "s3-fips.R.amazonaws.com sts.R.amazonaws.com"),
            ("us-gov-west-1 true true", "s3-fips.dualstack.R.amazonaws.com sts-fips.R.api.aws"),
            (
                "cn-north-1 false true",
                "s3.dualstack.R.amazonaws.com.cn sts.R.api.amazonwebservices.com.cn"
            ),
            (
                "eusc-de-east-1 false true",
                "s3.dualstack.R.amazonaws.eu sts.R.api.amazonwebservices.eu"
            ),
        ])
    func variants(choice: String, hosts: String) throws {
        let words = choice.split(separator: " ").map { String($0) }
        let expected = hosts.split(separator: " ").map {
            $0.split(separator: "R").joined(separator: words[0])
        }
        let variables = [
            "AWS_REGION": words[0], "AWS_USE_FIPS_ENDPOINT": words[1],
            "AWS_USE_DUALSTACK_ENDPOINT": words[2], "AWS_WEB_IDENTITY_TOKEN_FILE": "/token",
            "AWS_ROLE_ARN": "role",
        ]
        #expect(resolve("s3://logs", variables) == "https://logs.\(expected[0])")
        #expect(resolve("s3://logs?addressing=path", variables) == "https://\(expected[0])/logs")
        let source = try CredentialSource(
            S3Options(), variables: variables, region: words[0],
            files: MemoryFileSystem(capacity: 1 << 20, clock: MovableClock()))
        var sts = ""
        if case .webIdentity(let address, _, _, _) = source { sts = address.authority }
        #expect(sts == expected[1])
    }

    @Test("a variant that cannot be had is refused, and a named server is used as it is")
    func impossibleVariants() {
        let fips = "AWS_USE_FIPS_ENDPOINT"
        #expect(resolve("s3://logs", [fips: "1"]) == "\(fips): expected true or false")
        #expect(resolve("s3://a?region=cn-north-1", [fips: "true"]).hasSuffix("no FIPS endpoints"))
        #expect(resolve("https://a.test/logs", [fips: "true"]) == "https://a.test/logs")
    }
}

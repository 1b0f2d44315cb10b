import ApusNetworking
import ApusPrimitives
import Testing

@testable import ApusS3

/// Every service here is the test's own server on loopback.
@Suite("Credentials for a bucket") struct CredentialTests {
    /// Gives out the keys "container", "instance" and "web", which expire in an hour.
    private func services() throws -> MockServer {
        let expiry = UTCTime.text(Timestamp(PosixClock().wall().rawValue + 3_600_000))
        return try MockServer { request, _ in
            let json = #"","SecretAccessKey":"s","Token":"t","Expiration":""# + expiry + #""}"#
            let session = request.fields["x-aws-ec2-metadata-token"] == "session"
            switch (request.method, request.target) {
            case ("GET", "/container") where request.fields["authorization"] == "pod":
                return .status(200, #"{"AccessKeyId":"container"# + json)
            case ("PUT", "/latest/api/token"): return .status(200, "session")
            case ("GET", "/latest/meta-data/iam/security-credentials/") where session:
                return .status(200, "role\n")
            case ("GET", "/latest/meta-data/iam/security-credentials/role") where session:
                return .status(200, #"{"AccessKeyId":"instance"# + json)
            case ("POST", "/")
            where Bytes(request.body).text?.hasSuffix("&WebIdentityToken=a.b%2Bc") == true:
                let key =
                    "<AccessKeyId>web</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
                let result = "AssumeRoleWithWebIdentityResult"
                return .status(
                    200, "<R><\(result)><Credentials>\(key)</Credentials></\(result)></R>")
            case ("PUT", _): return .stored
            default:
                return .status(403, "<ErrorResponse><Error><Code>No</Code></Error></ErrorResponse>")
            }
        }
    }

    private func keyID(_ request: MockServer.Request?) -> String {
        String(
            (request?.fields["authorization"] ?? "").drop { $0 != "=" }.dropFirst().prefix {
                $0 != "/"
            })
    }

    @Test("sources come in their order, and the endpoints only if they are allowed")
    func order() throws {
        let server = try services()
        try server.write("a.b+c\n", to: "/token")
        try server.write("pod\n", to: "/pod")
        try server.write(
            "\u{feff}[default]\r\naws_access_key_id=other\r\n[ p ]\r\n# x\r\naws_access_key_id = file \r\naws_secret_access_key=s=\r\n\r\n",
            to: "/file")
        var variables = [
            "AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "s",
            "AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ROLE_ARN": "arn:role",
            "AWS_SHARED_CREDENTIALS_FILE": "/file", "AWS_PROFILE": "p",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": server.url + "/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "/pod",
        ]
        try server.store(variables) { ($0.accessKeyID, $0.secretAccessKey) = ("setting", "s") }
            .write()
        #expect(keyID(server.requests.last) == "setting")
        let steps = [
            ("variable", "AWS_ACCESS_KEY_ID"), ("web", "AWS_WEB_IDENTITY_TOKEN_FILE"),
            ("file", "AWS_SHARED_CREDENTIALS_FILE"),
            ("container", "AWS_CONTAINER_CREDENTIALS_FULL_URI"), ("instance", ""),
        ]
        for (id, variable) in steps {
            if id == "container" || id == "instance" {
                let count = server.requests.count
                #expect(sentence { try server.store(variables).write() }.contains("no credentials"))
                #expect(server.requests.count == count)
            }
            try server.store(variables) { $0.credentialEndpoints = [.container, .instance] }.write()
            let last = server.requests.last
            #expect(keyID(last) == id)
            #expect(
                (last?.fields["x-amz-security-token"] == nil) == (id == "variable" || id == "file"))
            variables[variable] = nil
        }
    }

    @Test("a source that is half set up, or that refuses, is named")
    func mistakes() throws {
        let server = try services()
        try server.write("wrong", to: "/token")
        let cases: [([String: String], String)] = [
            (["AWS_ACCESS_KEY_ID": "a"], "needs AWS_SECRET_ACCESS_KEY"),
            (["AWS_WEB_IDENTITY_TOKEN_FILE": "/token"], "needs AWS_ROLE_ARN"),
            (["AWS_WEB_IDENTITY_TOKEN_FILE": "/none", "AWS_ROLE_ARN": "r"], "/none"),
            (
                ["AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ROLE_ARN": "r"],
                "identity of r: 403 No"
            ),
            (["AWS_SHARED_CREDENTIALS_FILE": "/token"], "profile default of /token"),
            (
                ["AWS_CONTAINER_CREDENTIALS_FULL_URI": server.url + "/container"],
                "container endpoint: 403"
            ),
        ]
        for (variables, words) in cases {
            let text = sentence {
                try server.store(variables) { $0.credentialEndpoints = .container }.write()
            }
            #expect(text.contains(words), "\(text)")
        }
        // Choosing a source contacts nobody.
        var options = S3Options()
        options.credentialEndpoints = .container
        let remote = ["AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://elsewhere.invalid/x"]
        let text = sentence {
            _ = try CredentialSource(
                options, variables: remote, region: "r", files: server.world.files)
        }
        #expect(text.contains("must use https"))
        options.secretAccessKey = "hush"
        #expect(!"\(options) \(String(reflecting: options))".contains("hush"))
    }

    @Test("a key is renewed before it expires, and when the bucket calls it expired")
    func renewal() throws {
        let (now, asked) = (PosixClock().wall().rawValue, Inbox<Int>())
        let endpoint = try MockServer { _, number in
            asked.add(number)
            // The second request, which is the early renewal, fails.
            if number == 1 { return .status(500) }
            let expiry = UTCTime.text(Timestamp(now + Int64(number + 1) * 3_600_000))
            return .status(
                200,
                #"{"AccessKeyId":"k\#(number)","SecretAccessKey":"s","Expiration":"\#(expiry)"}"#)
        }
        let bucket = try MockServer([
            .stored, .stored, .stored, .stored, .error(400, "ExpiredToken"), .stored,
        ])
        let store = try bucket.store(["AWS_CONTAINER_CREDENTIALS_FULL_URI": endpoint.url]) {
            $0.credentialEndpoints = .container
            $0.retryMilliseconds = .max
        }
        for _ in 0..<2 { try store.write() }
        #expect(endpoint.requests.count == 1)
        bucket.clock.advance(minutes: 56)
        try store.write()
        #expect(try [asked.next(), asked.next()] == [0, 1])
        bucket.clock.advance(minutes: 10)
        for _ in 0..<2 { try store.write() }
        #expect(bucket.requests.map(keyID) == ["k0", "k0", "k0", "k2", "k2", "k3"])
    }
}

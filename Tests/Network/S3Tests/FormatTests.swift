import ApusHTTP
import ApusNetworking
import ApusPrimitives
import Testing

@testable import ApusS3
@testable import ApusSecurity

/// Nothing here opens a connection.
@Suite("Addresses, signatures, digests and XML") struct FormatTests {
    @Test("a URL and the environment give the bucket's address")
    func addresses() throws {
        let cases: [(String, [String: String], String)] = [
            ("s3://logs/a", [:], "https://logs.s3.us-east-1.amazonaws.com"),
            (
                "s3://my.logs", ["AWS_REGION": "eu-west-1"],
                "https://s3.eu-west-1.amazonaws.com/my.logs"
            ),
            (
                "s3://logs?region=cn-north-1", ["AWS_REGION": "x"],
                "https://logs.s3.cn-north-1.amazonaws.com.cn"
            ),
            ("s3://logs", ["AWS_ENDPOINT_URL_S3": "http://a.test:9/"], "http://a.test:9/logs"),
            (
                "https://A.test:443/logs/a", ["AWS_ENDPOINT_URL": "http://b.test"],
                "https://a.test/logs"
            ),
            ("https://logs.s3.eu-west-1.amazonaws.com/a", [:], "write s3://bucket/prefix"),
            ("s3://logs", ["AWS_REGION": "a.test/"], "such as eu-west-1"),
            ("file:///a", [:], "or http://"),
        ]
        for (url, variables, expected) in cases {
            var found = ""
            do {
                let address = try S3Address(url, variables: variables)
                found = address.url(in: address.region)
            } catch { found = error.description }
            #expect(found.hasSuffix(expected), "\(url): \(found)")
        }
    }

    @Test("signatures are those that botocore computes for the same requests")
    func signatures() throws {
        let key = try #require(AccessKey(id: "id", secret: "se/cret", token: "to ken"))
        let signature = SignatureV4(
            key: key, region: "eu-west-1", time: Timestamp(1_700_000_000_999))
        let requests = [
            S3Request(method: "GET", key: "a b/é+~*", fields: [("range", "bytes=0-9")]),
            S3Request(
                method: "GET", key: "", query: [("prefix", "a/b c"), ("a-b", "="), ("a", "")]),
            S3Request(method: "PUT", key: "k", digest: MD5.digest([1])),
        ]
        let found = try requests.map {
            try signature.call(for: $0, in: "http://a.test:9000/b").fields.last?.value.suffix(16)
        }
        #expect(found == ["7207021b5610071a", "5aa726a7d5dd749b", "c0dc8145b1732bb5"])
    }

    @Test("MD5 agrees with Python's hashlib at each length, however the message is cut")
    func digests() {
        #expect(Base64.encode(MD5.digest([])) == "1B2M2Y8AsgTpgAmY7PhCfg==")
        let all = Bytes((0..<200).map { UInt8(truncatingIfNeeded: $0 * 37) })
        let digests = (0...200).flatMap { count in
            let parts = [
                all.slice(0..<count / 3), all.slice(count / 3..<count / 2),
                all.slice(count / 2..<count),
            ]
            return MD5.digest(of: parts)
        }
        #expect(Base64.encode(MD5.digest(digests)) == "gqifwg4E3mJ+8eh6BBPJDQ==")
    }

    @Test("XML is read within its limits")
    func xml() {
        let text =
            "\u{feff}<?xml v='1'?><!-- <x> --><s:a b=\"/>\"><e/><t>&lt;&#xe9;&#65;<![CDATA[<&]]></t ></s:a>\n"
        let root = XMLElement(Bytes(text))
        #expect(root?.children.map(\.name) == ["e", "t"])
        #expect(root?["t"]?.text == "<éA<&")
        let deep = String(repeating: "<a>", count: 17) + String(repeating: "</a>", count: 17)
        let malformed = [
            "", "<a>", "<a></b>", "</a>", "<a/><a/>", "<a>&b;</a>", "<a>&#xd800;</a>", "<a b='>",
            "<>",
            "<!DOCTYPE a [<!ENTITY b 'c'>]><a/>", deep,
        ]
        #expect(malformed.filter { XMLElement(Bytes($0)) != nil } == [])
    }
}

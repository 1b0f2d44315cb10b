import ApusBrokerHarness
import ApusJSONText
import ApusPrimitives
import Testing

@testable import ApusGateway

@Suite("The registry's routes")
struct RouteTests {
    /// A request, its body, and how the answer starts.
    private typealias Exchange = (String, String, String)

    private static let (int, long) = (schemaBody(#""int""#), schemaBody(#"{"type": "long"}"#))
    private static let user = schemaBody(
        #"{"type":"array","items":"E"}"#,
        ["references": [["name": "E", "subject": "a/b", "version": 1]]])

    private static func error(_ code: Int, _ words: String = "") -> String {
        #"\#(String(code).prefix(3)) {"error_code":\#(code),"message":"\#(words)"#
    }

    private static let registering: [Exchange] = [
        ("GET /", "", "200 {}"), ("GET /subjects", "", "200 []"),
        ("GET /v1/metadata/version", "", #"200 {"version":"\#(Release.version)","commitId":"#),
        ("GET /v1/metadata/id", "", #"200 {"scope":{"path":[],"clusters":{"kafka-cluster":""#),
        ("GET /v1/metadata/deployment", "", #"200 {"attributes":[]}"#),
        ("GET /v1/metadata", "", error(404)), ("PUT /v1/metadata/id", "", error(405)),
        ("GET /associations/resources/-/t", "", error(404)),
        ("POST /compatibility/subjects/s/versions/latest", int, #"200 {"is_compatible":true}"#),
        ("POST /subjects/s/versions", int, #"200 {"id":1}"#),
        ("POST /subjects/s/versions/", long, #"200 {"id":2}"#),
        ("POST /subjects/s/versions", int, #"200 {"id":1}"#),
        ("POST /subjects/a%2Fb/versions", schemaBody(avroEnum("A")), #"200 {"id":3}"#),
        ("POST /subjects/u/versions", user, #"200 {"id":4}"#),
        ("POST /contexts/.c/subjects/s/versions", long, #"200 {"id":1}"#),
        (
            "POST /subjects/s/versions", schemaBody(#""string""#),
            error(409, "Schema being registered is incompatible")
        ),
        ("POST /subjects/s/versions", schemaBody("{"), error(42201, "Invalid schema")),
        ("POST /subjects/t/versions", "{}", error(42201, "Empty schema")),
        (
            "POST /subjects/t/versions", #"{"schema":{}}"#,
            error(42201, "Invalid schema: the member schema is an object")
        ),
        ("POST /subjects/t/versions", "{", error(400)), ("PUT /subjects/s", "", error(405)),
        (
            "POST /compatibility/subjects/s/versions/2?verbose=True", int,
            #"200 {"is_compatible":false,"messages":["version 2"#
        ),
        ("POST /compatibility/subjects/s/versions/9", int, error(40402)),
    ]

    private static let reading: [Exchange] = [
        ("GET /schemas/ids/1", "", #"200 {"schema":"\"int\""}"#),
        ("GET /schemas/ids/2/schema", "", #"200 "long""#),
        ("GET /schemas/ids/1?subject=:.c:s", "", #"200 {"schema":"\"long\""}"#),
        (
            "GET /schemas/guids/ef524ea1-b91e-7317-3d93-8ade36c1db32", "",
            #"200 {"schema":"\"int\""}"#
        ),
        ("GET /schemas/ids/9", "", error(40403, "Schema 9 not found")),
        ("GET /schemas/ids/2/versions", "", #"200 [{"subject":"s","version":2}]"#),
        ("GET /schemas/ids/3/subjects", "", #"200 ["a/b"]"#),
        ("GET /schemas/types", "", #"200 ["AVRO","#),
        (
            "GET /schemas?subjectPrefix=s&latestOnly=true", "",
            #"200 [{"subject":"s","version":2,"id":2,"schema":"\"long\""}]"#
        ),
        ("GET /subjects", "", #"200 [":.c:s","a/b","s","u"]"#),
        ("GET /subjects?offset=1&limit=1", "", #"200 ["a/b"]"#),
        ("GET /contexts", "", #"200 [".",".c"]"#), ("GET /subjects/s/versions", "", "200 [1,2]"),
        (
            "GET /subjects/s/versions/-1", "",
            #"200 {"subject":"s","version":2,"id":2,"schema":"\"long\""}"#
        ),
        ("GET /subjects/s/versions/3", "", error(40402, "Version 3 not found.")),
        ("GET /subjects/s/versions/0", "", error(42202)),
        ("GET /subjects/t/versions/1", "", error(40401)),
        ("GET /subjects/a%2Fb/versions/1/referencedby", "", "200 [4]"),
        ("POST /subjects/s", long, #"200 {"subject":"s","version":2,"id":2,"#),
        (
            "POST /subjects/s", schemaBody(#""float""#),
            error(40403, "Schema not found. It differs from version 2")
        ),
        ("POST /subjects/t", long, error(40401)),
        ("GET /subjects/s/metadata?key=a&value=b", "", error(40403)),
    ]

    private static let configuring: [Exchange] = [
        ("GET /config", "", #"200 {"compatibilityLevel":"BACKWARD"}"#),
        ("GET /config/s", "", error(40408)),
        ("PUT /config", #"{"compatibility":"full"}"#, #"200 {"compatibility":"FULL"}"#),
        ("GET /config/s?defaultToGlobal=true", "", #"200 {"compatibilityLevel":"FULL"}"#),
        ("PUT /config/s", #"{"compatibility":"x"}"#, error(42203, "Invalid compatibility level")),
        ("PUT /config/t", #"{"alias":"s"}"#, #"200 {"alias":"s"}"#),
        ("GET /subjects/t/versions", "", "200 [1,2]"),
        ("DELETE /config/t", "", "200 {"), ("DELETE /config/t", "", error(40401)),
        ("GET /mode", "", #"200 {"mode":"READWRITE"}"#), ("GET /mode/s", "", error(40409)),
        ("PUT /mode/s", #"{"mode":"x"}"#, error(42204)),
        ("PUT /mode/s", #"{"mode":"readonly"}"#, #"200 {"mode":"READONLY"}"#),
        ("DELETE /subjects/s", "", error(42205)),
        ("DELETE /mode/s", "", #"200 {"mode":"READONLY"}"#),
    ]

    private static let deleting: [Exchange] = [
        ("DELETE /subjects/a%2Fb", "", error(42206)),
        ("DELETE /subjects/s/versions/1?permanent=true", "", error(40407)),
        ("DELETE /subjects/s/versions/1", "", "200 1"),
        ("DELETE /subjects/s/versions/1", "", error(40406)),
        ("GET /subjects/s/versions/1", "", error(40402)),
        ("GET /subjects/s/versions/1?deleted=true", "", "200 {"),
        ("GET /subjects/s/versions?deletedAsNegative=true", "", "200 [-1,2]"),
        ("DELETE /subjects/s?permanent=True", "", error(40405)),
        ("DELETE /subjects/s", "", "200 [2]"),
        ("DELETE /subjects/s", "", error(40404)), ("GET /schemas/ids/2", "", "200 {"),
        ("GET /subjects/s/versions?deletedAsNegative=true", "", error(40401)),
        ("GET /subjects/s/versions?deletedAsNegative=true&deleted=true", "", "200 [-1,-2]"),
        ("GET /subjects?deletedOnly=true", "", #"200 ["s"]"#),
        ("DELETE /subjects/s?permanent=true", "", "200 [1,2]"),
        ("GET /schemas/ids/2", "", error(40403)),
    ]

    /// May do everything with one subject.
    private struct Owner: SubjectRights {
        let subject: String
        let allowsCluster = false

        func allows(_ action: SubjectAction, on subject: String) -> Bool { subject == self.subject }
    }

    private static let ofOwner: [Exchange] = [
        ("GET /subjects", "", #"200 ["u"]"#), ("GET /schemas/ids/4", "", "200 {"),
        ("GET /schemas/ids/3", "", "200 {"),
        ("GET /subjects/a%2Fb/versions/1", "", "200 {"),
        ("GET /schemas/ids/3/subjects", "", "200 []"),
        ("GET /schemas/ids/1", "", error(40301)),
        ("GET /schemas/guids/ef524ea1-b91e-7317-3d93-8ade36c1db32", "", error(40301)),
        ("GET /subjects/s/versions/1", "", error(40301)),
        ("GET /subjects/nothing/versions", "", error(40301)),
        ("POST /subjects/s", int, error(40301)), ("POST /subjects/s/versions", int, error(40301)),
        ("DELETE /subjects/s", "", error(40301)), ("GET /config", "", "200 {"),
        ("PUT /config", #"{"compatibility":"NONE"}"#, error(40301)),
        ("PUT /mode/u", #"{"mode":"IMPORT"}"#, error(40301)),
        (
            "POST /subjects/u/versions",
            schemaBody(#""int""#, ["references": [["name": "x", "subject": "s", "version": 1]]]),
            error(40301)
        ),
        ("PUT /config/u", #"{"alias":"s"}"#, "200 {"),
        ("GET /subjects/u/versions/1", "", error(40301)),
        ("DELETE /subjects/u", "", error(40301)), ("DELETE /config/u", "", "200 {"),
    ]

    @Test("they answer as Confluent's do, and within the caller's rights")
    func conversation() async throws {
        let broker = try RunningRegistry.broker()
        let running = try await RunningRegistry(broker)
        let parts: [([Exchange], Owner?)] = [
            (Self.registering, nil), (Self.reading, nil), (Self.ofOwner, Owner(subject: "u")),
            (Self.configuring, nil), (Self.deleting, nil),
        ]
        for (exchanges, rights) in parts {
            for (line, body, expected) in exchanges {
                let answer = await running.call(line, body, rights: rights)
                #expect(answer.hasPrefix(expected), "\(line): \(answer)")
            }
        }
        let headers = [
            (
                "confluent-accept-unknown-properties", "true",
                #"200 {"id":5,"version":1,"guid":"ef524ea1-b91e-7317-3d93-8ade36c1db32","#
            ),
            ("content-type", "text/plain", "415 "), ("accept", "text/html", "406 "),
        ]
        for (name, value, expected) in headers {
            let answer = await running.call(
                "POST /subjects/new/versions", Self.int, fields: [name: value])
            #expect(answer.hasPrefix(expected), "\(name): \(answer)")
        }
        await running.stop()
        broker.stop()
    }
}

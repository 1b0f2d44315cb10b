import ApusPrimitives
import ApusSecurity
import Testing

@Suite("JAAS files")
struct LoginFileTests {
    private func file(_ text: String, _ options: String = "") throws -> LoginFile {
        try LoginFile(text, path: "jaas.conf", options: JavaOptions(options))
    }

    private func password(_ module: String?, of user: String) throws -> String? {
        try LoginModule(try #require(module)).password(of: user).map {
            String(decoding: $0.exposed, as: UTF8.self)
        }
    }

    @Test(
        "the file's path is found among Java's options",
        arguments: [
            ("-Xmx1g -Djava.security.auth.login.config=/a -Dx=y", "/a"),
            ("-Djava.security.auth.login.config=/a\n-Djava.security.auth.login.config==/b", "/b"),
            ("-Djava.security.auth.login.config=file:/a=b", "/a=b"),
            ("-Djava.security.auth.login.config=", nil), ("-D", nil), ("", nil),
        ] as [(String, String?)])
    func path(options: String, path: String?) {
        #expect(JavaOptions(options).loginFile == path)
    }

    @Test("modules are found by section and mechanism, whatever quotes and comments hold")
    func sections() throws {
        let file = try file(
            #"""
            // A comment's { ; "
            KafkaServer {
                /* } */ a.ScramLoginModule required username="s" password="t";
                a.PlainLoginModule required // user_old="x";
                    user_a="};{ // \" /*" user_b='it';
            };
            Client { a.DigestLoginModule required; }
            """#)
        let plain = try file.module(for: "PLAIN", in: "KafkaServer")
        #expect(try password(plain, of: "a") == #"};{ // " /*"#)
        #expect(try password(plain, of: "b") == "it")
        #expect(try password(plain, of: "old") == nil)
        #expect(
            try file.module(for: "SCRAM-SHA-512", in: "KafkaServer")
                == #"a.ScramLoginModule required username="s" password="t";"#)
        #expect(try file.module(for: "PLAIN", in: "Client") == nil)
        #expect(try file.module(for: "PLAIN", in: "KafkaClient") == nil)
    }

    @Test("a system property in a value is replaced, and a missing one is an error")
    func properties() throws {
        let text = #"S { a.PlainLoginModule required user_a="$1${word}!"; };"#
        let module = try file(text, #"-Dword=x"\y"#).module(for: "PLAIN", in: "S")
        #expect(try password(module, of: "a") == #"$1x"\y!"#)
        #expect(throws: LoginRefused.self) { try file(text).module(for: "PLAIN", in: "S") }
    }

    @Test(
        "a mistake is named with its place and without the password",
        arguments: [
            ("S {\n a.PlainLoginModule required user_a=\"hush\"\n};", "jaas.conf:3: a semicolon"),
            (
                "S {\n a.PlainLoginModule required user_a=\"hush;\n};",
                "jaas.conf:2: a closing quote"
            ),
            ("S { a.PlainLoginModule required user_a=\"hush\"; /*", "jaas.conf:1: a closing brace"),
            ("a.PlainLoginModule required user_a=\"hush\";", "jaas.conf:1: a section such as"),
            ("S { };\nS { };", "jaas.conf:2: two sections"),
            ("S { a.PlainLoginModule user_a=\"hush\"; };", "jaas.conf: section S: "),
            ("S { PlainLoginModule required; PlainLoginModule required; };", "appears twice"),
        ])
    func mistakes(text: String, expected: String) {
        let error = #expect(throws: LoginRefused.self) {
            try file(text).module(for: "PLAIN", in: "S")
        }
        #expect(error?.description.contains(expected) == true, "\(String(describing: error))")
        #expect(error?.description.contains("hush") == false)
    }
}

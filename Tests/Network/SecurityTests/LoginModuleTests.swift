import ApusSecurity
import Testing

@Suite("Passwords as Kafka's files have them") struct LoginModuleTests {
    @Test("users, and the name that a node has itself")
    func users() throws {
        let module = try LoginModule(
            """
            org.apache.kafka.common.security.plain.PlainLoginModule required
              username="admin" password="a \\"secret\\"; of mine" user_admin=plain user_alice="" ;
            """)
        #expect(module.className.hasSuffix("PlainLoginModule"))
        #expect(module.ownLogin?.user == "admin")
        #expect(module.ownLogin?.password.matches(Secret("a \"secret\"; of mine")) == true)
        #expect(module.password(of: "admin")?.matches(Secret("plain")) == true)
        #expect(module.password(of: "bob") == nil)
    }

    @Test(
        "single quotes, spaces around the equals sign and comments are read as Kafka reads them",
        arguments: [
            "user_alice='a=//b';", "user_alice = \"a=//b\";",
            "/* user_bob=\"his\" */ user_alice='a=//b'; // the end",
            "//user_bob=\"his\"\n user_alice='a=//b';",
        ])
    func spellings(options: String) throws {
        let module = try LoginModule("Module required \(options)")
        #expect(module.password(of: "alice")?.matches(Secret("a=//b")) == true)
        #expect(module.password(of: "bob") == nil)
    }

    @Test(
        "a backslash between quotes escapes as in Java",
        arguments: [
            (#"a\tb\n\r"#, "a\tb\n\r"), (#"\a\b\f\v"#, "\u{7}\u{8}\u{c}\u{b}"),
            (#"\101\1011\477\8\374"#, "AA1'78ü"), (#"\\t\q\u0041"#, #"\tqu0041"#),
            ("\\\"\u{301}", "\"\u{301}"),
        ])
    func escapes(written: String, meant: String) throws {
        let module = try LoginModule("Module required user_alice=\"\(written)\";")
        #expect(module.password(of: "alice")?.matches(Secret(meant)) == true)
    }

    @Test(
        "what is wrong is said without the secrets",
        arguments: [
            "", "Module", "Module required", "Module maybe;", "Module required password;",
            "Module required password=\"x;", "Module required; Other required;",
        ])
    func malformed(text: String) throws {
        let error = try #require(throws: LoginRefused.self) { _ = try LoginModule(text) }
        #expect(!error.description.contains("x;"))
    }

    @Test("a secret shows nothing of itself")
    func hidden() {
        let secret = Secret("hunter2")
        var text = ""
        dump(secret, to: &text)
        #expect(!"\(secret) \(String(reflecting: secret)) \(text)".contains("hunter2"))
        #expect("\(secret) \([secret])" == "[hidden] [[hidden]]")
        #expect(!(secret as Any is any Equatable))
        #expect(secret.matches(Secret("hunter2")))
        for other in ["hunter", "hunter22", "", "hunter3"] {
            #expect(!secret.matches(Secret(other)))
        }
    }

    @Test("a message of PLAIN has a name and a password")
    func plain() throws {
        let login = PlainLogin(user: "alice", password: Secret("hers"))
        let read = try PlainLogin(reading: login.message)
        #expect(read.user == "alice" && read.password.matches(login.password))
        for wrong in ["", "\0alice\0", "\0\0hers", "bob\0alice\0hers", "alice\0hers"] {
            #expect(throws: LoginRefused.self) { _ = try PlainLogin(reading: Array(wrong.utf8)) }
        }
    }
}

internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol
internal import CApusConsolePage

/// The one document of the console. The policy names its script and its style by their hashes, so
/// the browser runs nothing else.
enum Page {
    // Safe: each is a constant of the program that ends with a NUL.
    private static let markup = unsafe String(cString: apus_console_markup())
    private static let style = unsafe String(cString: apus_console_style())
    private static let script = unsafe String(cString: apus_console_script())

    private static let allowances = """
        script-src '\(hash(script))'; style-src '\(hash(style))'; \
        connect-src 'self'; img-src data:
        """

    /// "CODE=NAME&…"
    private static let errorNames = ErrorCode.allCases.map { "\($0.rawValue)=\($0.name)" }.joined(
        separator: "&")

    private static func hash(_ text: String) -> String {
        "sha256-" + Base64.encode(SHA2.sha256.digest(Array(text.utf8)))
    }

    static func reply(_ settings: ConsoleSettings) -> Reply {
        let login = settings.needsUserLogin ? "user" : settings.needsLogin ? "password" : ""
        let values: [Substring: String] = [
            "style": style, "script": script, "errors": errorNames, "login": login,
            "writable": "\(settings.isWritable)", "decodes": "\(settings.registry != nil)",
            "queries": "\(settings.sql != nil)",
        ]
        // The markup names each value between two percent signs.
        let document = markup.dropLast().split(separator: "%").map { values[$0] ?? String($0) }
            .joined()
        return Reply(
            type: "text/html; charset=utf-8", body: Bytes(document), allowances: allowances)
    }
}

internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// The one document of the console. The policy names its script and its style by their hashes, so
/// the browser runs nothing else.
enum Page {
    private static let script = [kafka, cluster, elements, messages, views, actions, navigation]
        .map(\.description).joined(separator: "\n")

    private static let allowances = """
        script-src '\(hash(script))'; style-src '\(hash(style.description))'; \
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
        let document = """
            <!doctype html>
            <html lang="en">
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <title>Apus</title>
            <link rel="icon" href="data:,">
            <style>\(style)</style>
            <body data-writable="\(settings.isWritable)" data-login="\(login)" data-errors="\(errorNames)">
            <header></header>
            <p id="problem" role="alert"></p>
            <main><noscript>The console needs JavaScript.</noscript></main>
            <script type="module">\(script)</script>
            """
        return Reply(
            type: "text/html; charset=utf-8", body: Bytes(document), allowances: allowances)
    }
}

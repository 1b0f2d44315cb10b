internal import ApusPrimitives

/// What a client sends to an issuer to get a token by client credentials (RFC 6749, 4.4).
package struct TokenRequest: Sendable {
    package static let idSetting = "sasl.oauthbearer.client.credentials.client.id"
    package static let secretSetting = "sasl.oauthbearer.client.credentials.client.secret"
    package static let scopeSetting = "sasl.oauthbearer.scope"
    package static let encodingSetting = "sasl.oauthbearer.header.urlencode"

    /// The value of the header `Authorization`.
    package let authorization: Secret
    /// The body of the POST.
    package let form: String

    /// As in Kafka, a setting takes precedence over the login module's option.
    package init(module: LoginModule?, _ setting: (String) -> String?) throws(LoginRefused) {
        let encodes = setting(Self.encodingSetting)?.lowercased() == "true"
        func value(_ name: String, or option: String) -> String? {
            [setting(name), module?.option(option)].compactMap { $0.map(Self.trim) }
                .first { !$0.isEmpty }.map { encodes ? Self.encode($0) : $0 }
        }
        guard let id = value(Self.idSetting, or: "clientId"),
            let secret = value(Self.secretSetting, or: "clientSecret")
        else {
            throw LoginRefused(
                "tokens are fetched with a client id and a secret: set \(Self.idSetting) and "
                    + "\(Self.secretSetting), or clientId and clientSecret in sasl.jaas.config")
        }
        authorization = Secret("Basic " + Base64.encode(Array("\(id):\(secret)".utf8)))
        let scope = value(Self.scopeSetting, or: "scope")
        form = "grant_type=client_credentials" + (scope.map { "&scope=\($0)" } ?? "")
    }

    private static func trim(_ text: String) -> String {
        var rest = text.drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest.removeLast() }
        return String(rest)
    }

    /// As a value of `application/x-www-form-urlencoded`.
    private static func encode(_ text: String) -> String {
        String(PercentEncoding.encoded(text, keeping: "-_.* ").map { $0 == " " ? "+" : $0 })
    }
}

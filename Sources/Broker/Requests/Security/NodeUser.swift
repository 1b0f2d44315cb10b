internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings

/// The SCRAM user that brokers log in with, as this node's own settings have it.
///
/// Elections come before the metadata with its credentials. So this is the only user of a controller listener
/// that is secured like an inter-broker listener with SCRAM.
struct NodeUser: Sendable {
    private let name: String
    private let credential: ScramCredential
    private let pepper: Secret

    /// nil unless brokers log in there with SCRAM.
    static func login(at listener: String, _ values: ConfigurationValues)
        -> (mechanism: ScramMechanism, name: String, password: String)?
    {
        let mechanism = values.optionalText("sasl.mechanism.inter.broker.protocol") ?? ""
        guard let scram = ScramMechanism(name: mechanism),
            let text = values.text("sasl.jaas.config", of: listener, for: mechanism),
            let module = try? LoginModule(text), let name = module.option("username"),
            let password = module.option("password")
        else { return nil }
        return (scram, name, password)
    }

    init?(at listener: String, _ values: ConfigurationValues, _ random: any RandomSource) {
        guard let login = Self.login(at: listener, values) else { return nil }
        name = login.name
        credential = ScramCredential(
            login.mechanism, password: Secret(login.password),
            salt: Array(ScramMechanism.nonce(from: random).utf8))
        pepper = Secret(ScramMechanism.nonce(from: random))
    }

    func server(_ mechanism: ScramMechanism, _ random: any RandomSource) -> ScramServer {
        ScramServer(
            mechanism, nonce: ScramMechanism.nonce(from: random), pepper: pepper, sample: credential
        ) { $0.exact == name.exact ? credential : nil }
    }
}

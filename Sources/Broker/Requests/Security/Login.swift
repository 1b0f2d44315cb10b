package import ApusMetadata
package import ApusPrimitives
internal import ApusReplication
internal import ApusSecurity
package import ApusSettings
package import ApusWireProtocol

/// One login by one of SASL's mechanisms.
enum Login: Sendable {
    case plain(LoginModule?, NamedUser?)
    case scram(ScramServer)
    case bearer(BearerServer, TokenIssuer)

    enum Step: Sendable {
        case goesOn(Bytes)
        /// - Parameter lifetime: milliseconds until what the client has shown runs out.
        case success(user: String, Bytes, lifetime: Int64? = nil)
    }

    /// Gets the name that a client gives, if that user exists.
    final class NamedUser: Sendable {
        let name = Guarded<String?>(nil)
    }

    init?(_ mechanism: String, _ rules: LoginRules, users: CurrentView?, named: NamedUser? = nil) {
        guard rules.mechanisms.contains(mechanism) else { return nil }
        if mechanism == "PLAIN" {
            self = .plain(rules.users, named)
        } else if let scram = ScramMechanism(name: mechanism), let users {
            let sample = users.now.image.firstScramCredential(mechanism: scram.rawValue).map {
                ScramCredential($0)
            }

            self = .scram(
                ScramServer(
                    scram, nonce: ScramMechanism.nonce(from: rules.world.random),
                    pepper: users.now.image.pepper, sample: sample
                ) { user in
                    guard
                        let record = users.now.image.scramCredential(
                            of: user, mechanism: scram.rawValue)
                    else { return nil }
                    named?.name.withLock { $0 = user }
                    return ScramCredential(record)
                })
        } else if let scram = ScramMechanism(name: mechanism), let node = rules.nodeUser {
            self = .scram(node.server(scram, rules.world.random))
        } else if mechanism == "OAUTHBEARER", let issuer = rules.issuer {
            self = .bearer(BearerServer(issuer.rules), issuer)
        } else {
            return nil
        }
    }

    mutating func take(_ message: Bytes, at now: Timestamp) throws(LoginRefused) -> Step {
        let limit = if case .bearer = self { 68 << 10 } else { 8 << 10 }
        guard message.count <= limit, String(decoding: message.array, as: UTF8.self).isStreamSafe
        else {
            throw LoginRefused(
                "a message has more than \(limit) bytes, or a long run of combining marks")
        }
        switch self {
        case .plain(let users, let named):
            let login = try PlainLogin(reading: message.array)
            // A user who does not exist takes as long as one who does.
            let known = users?.password(of: login.user)
            let isRight = (known ?? Secret("\0")).matches(login.password)
            guard isRight, known != nil else {
                let user = known == nil ? nil : login.user
                named?.name.withLock { $0 = user }
                throw LoginRefused("'\(login.user)' is unknown, or the password is wrong")
            }
            return .success(user: login.user, .empty)
        case .scram(var server):
            guard let text = message.text else {
                throw LoginRefused("a message of SCRAM is not UTF-8")
            }
            defer { self = .scram(server) }
            switch try server.take(text) {
            case .challenge(let answer): return .goesOn(Bytes(answer))
            case .success(let user, let answer): return .success(user: user, Bytes(answer))
            }
        case .bearer(var server, let issuer):
            defer { self = .bearer(server, issuer) }
            switch try server.take(message, keys: issuer.keys, now: now) {
            case .challenge(let answer, let refusal):
                if refusal.isKeyUnknown { issuer.markStale() }
                return .goesOn(answer)
            case .success(let token, _):
                return .success(
                    user: token.user, .empty,
                    lifetime: token.validUntil.rawValue - max(now.rawValue, 0))
            }
        }
    }
}

extension MetadataImage {
    /// What the salts of unknown users are made from: random, unknown to strangers, and the same on all brokers and after a
    /// restart. Nothing of a password goes into it, for then guesses could be tried against such a salt.
    fileprivate var pepper: Secret {
        let directory = brokers.values.first { _ in true }?.directories.first
        return Secret("\(clusterID) \(directory ?? .zero)")
    }
}

extension ScramCredential {
    fileprivate init(_ record: UserScramCredentialRecord) {
        self.init(
            salt: record.salt.array, storedKey: Secret(record.storedKey.array),
            serverKey: Secret(record.serverKey.array), iterations: Int(record.iterations))
    }
}

extension BrokerConfiguration {
    /// The credentials of the users that a new cluster begins with.
    package func initialCredentials(_ random: any RandomSource) -> [UserScramCredentialRecord] {
        var users = initialUsers
        if let name = layers.values.optionalText("sasl.scram.initial.user"),
            let password = layers.value("sasl.scram.initial.password")
        {
            users.append(InitialUser(name: name, password: password))
        }
        // With Kafka, the brokers' own user was created in ZooKeeper before they started.
        if zooKeeper != nil, let node = NodeUser.login(at: interBrokerListenerName, layers.values) {
            let given = users.filter { $0.name == node.name }.flatMap(\.mechanisms)
            var user = InitialUser(name: node.name, password: node.password)
            user.mechanisms.removeAll(where: given.contains)
            users.append(user)
        }
        return users.flatMap { credentials(of: $0, random) }
    }

    private func credentials(of user: InitialUser, _ random: any RandomSource)
        -> [UserScramCredentialRecord]
    {
        user.mechanisms.map { mechanism in
            let credential = ScramCredential(
                mechanism, password: Secret(user.password),
                salt: Array(ScramMechanism.nonce(from: random).utf8.prefix(25)),
                iterations: user.iterations)
            var record = UserScramCredentialRecord()
            (record.name, record.mechanism) = (user.name, mechanism.rawValue)
            (record.salt, record.iterations) = (
                Bytes(credential.salt), Int32(credential.iterations)
            )
            record.storedKey = Bytes(credential.storedKey.exposed)
            record.serverKey = Bytes(credential.serverKey.exposed)
            return record
        }
    }

    /// Explains why the initial user cannot log in, if the cluster was founded without it.
    package func warnOfMissingInitialUser(
        in image: @autoclosure () -> MetadataImage, _ world: World
    ) {
        for user in initialUsers.filter({ !$0.isSetAtEachStart })
        where !image().scramCredentials.contains(where: { $0.name.exact == user.name.exact }) {
            world.log(
                .warn,
                "\(user.name.printable) cannot log in with SCRAM: the container's variables create "
                    + "users only in a new cluster. Create the user with apus user set")
        }
        guard let user = layers.values.optionalText("sasl.scram.initial.user"),
            !image().scramCredentials.contains(where: { $0.name.exact == user.exact })
        else { return }
        world.log(
            .warn,
            "the user in sasl.scram.initial.user does not exist: the setting applies only to a new "
                + "cluster. Create the user with apus user set, or remove the setting")
    }
}

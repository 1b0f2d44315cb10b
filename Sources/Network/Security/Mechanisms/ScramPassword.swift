internal import Synchronization

/// A password, and the keys last derived from it. A server sends the same salt at every login, so
/// only the first login pays for PBKDF2. Callable from any thread.
final class ScramPassword: Sendable {
    private struct Derived {
        let salt: [UInt8]
        let iterations: Int
        let keys: ScramKeys
    }

    let mechanism: ScramMechanism
    private let password: Secret
    private let last = Mutex<Derived?>(nil)

    init(_ mechanism: ScramMechanism, _ password: Secret) {
        self.mechanism = mechanism
        self.password = password
    }

    func cachedKeys(salt: [UInt8], iterations: Int) -> ScramKeys? {
        last.withLock { $0?.salt == salt && $0?.iterations == iterations ? $0?.keys : nil }
    }

    func keys(salt: [UInt8], iterations: Int) -> ScramKeys {
        if let keys = cachedKeys(salt: salt, iterations: iterations) { return keys }
        let salted = mechanism.hash.stretch(password.exposed, salt: salt, iterations: iterations)
        let keys = ScramKeys(mechanism, saltedPassword: Secret(salted))
        last.withLock { $0 = Derived(salt: salt, iterations: iterations, keys: keys) }
        return keys
    }
}

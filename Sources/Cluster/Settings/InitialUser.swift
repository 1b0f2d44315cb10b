/// A user that a new cluster begins with.
package struct InitialUser: Sendable {
    package let name: String
    package let password: String

    package init(name: String, password: String) {
        self.name = name
        self.password = password
    }
}

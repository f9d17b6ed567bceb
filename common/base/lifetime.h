// SPDX-License-Identifier: Apache-2.0
// Guards for callbacks that may be called after their owner has been destroyed or stopped.
//
//   loop_.after(delay, lifetime_.guard([this] { retry(); }));
//
// A guard allocates nothing and discards the callback's result. Any thread may copy or destroy
// guards and watches, but only the owner's thread may call them.
#pragma once

#include <memory>
#include <utility>

namespace lumeofs {

namespace lifetime_detail {

// Calls `callback` if `enter()` yields true, and holds that value during the call. Unlike a
// lambda, it can wrap a mutable callback and still be const-callable with any other.
template <typename Enter, typename F>
struct Guard {
    template <typename... Args>
    void operator()(Args&&... args) {
        if (const auto entered = enter()) callback(std::forward<Args>(args)...);
    }
    template <typename... Args>
    void operator()(Args&&... args) const {
        if (const auto entered = enter()) callback(std::forward<Args>(args)...);
    }

    Enter enter;
    F callback;
};

template <typename Owner>
struct LockOwner {
    std::shared_ptr<Owner> operator()() const { return owner.lock(); }
    std::weak_ptr<Owner> owner;
};

struct CheckToken {
    bool operator()() const { return !token.expired(); }
    std::weak_ptr<char> token;
};

}  // namespace lifetime_detail

// A member of the object that the callbacks use. It ends on destruction. If the destructor of
// another member can run callbacks, declare it after that member or call end() first.
class Lifetime {
public:
    // For code that continues after a call that may destroy the owner, or that must clean up
    // when the owner is gone.
    class Watch {
    public:
        bool expired() const { return token_.expired(); }

    private:
        friend class Lifetime;
        explicit Watch(std::weak_ptr<char> token) : token_(std::move(token)) {}

        std::weak_ptr<char> token_;
    };

    Lifetime() : token_(std::make_shared<char>()) {}
    // For an activity that has not begun yet; restart() begins it.
    static Lifetime inactive() { return Lifetime(nullptr); }
    // Guards follow a move, so do not move an owner whose address a callback holds.
    Lifetime(Lifetime&&) noexcept = default;
    Lifetime& operator=(Lifetime&&) noexcept = default;
    Lifetime(const Lifetime&) = delete;
    Lifetime& operator=(const Lifetime&) = delete;

    // Wraps `callback` so that it does nothing after end(), restart() or destruction.
    template <typename F>
    [[nodiscard]] lifetime_detail::Guard<lifetime_detail::CheckToken, F> guard(F callback) const {
        return {{token_}, std::move(callback)};
    }
    [[nodiscard]] Watch watch() const { return Watch(token_); }

    // Cancels the existing guards and watches. Later ones work.
    void restart() { token_ = std::make_shared<char>(); }
    // Cancels the existing guards and watches, and all that are made before the next restart().
    void end() { token_.reset(); }
    bool is_active() const { return token_ != nullptr; }

private:
    explicit Lifetime(std::nullptr_t) {}

    std::shared_ptr<char> token_;
};

// For an object owned by a shared_ptr: `callback` does nothing once `owner` is destroyed, and
// otherwise keeps it alive until the call returns.
template <typename Owner, typename F>
[[nodiscard]] lifetime_detail::Guard<lifetime_detail::LockOwner<Owner>, F> guarded_by(
    std::weak_ptr<Owner> owner, F callback) {
    return {{std::move(owner)}, std::move(callback)};
}

// Replaces std::enable_shared_from_this as the base of a class that guards callbacks with itself.
template <typename Owner>
class SharedLifetime : public std::enable_shared_from_this<Owner> {
public:
    template <typename F>
    [[nodiscard]] auto guarded(F callback) {
        return guarded_by(this->weak_from_this(), std::move(callback));
    }
};

}  // namespace lumeofs

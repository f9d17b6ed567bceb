// SPDX-License-Identifier: Apache-2.0
#include "common/auth/proof.h"

#include <algorithm>

namespace lumeofs::auth {

HelloBytes proven_hello(const Hello& hello, const Secret& secret) {
    HelloBytes bytes = encode_hello(hello);
    fill_randomly(MutableView(bytes).subspan(kHelloNonceAt, kHelloProofAt - kHelloNonceAt));
    const Signature proof = Signer(secret.derive("proof")).sign(View(bytes).first(kHelloProofAt));
    std::ranges::copy(proof, bytes.begin() + kHelloProofAt);
    sum_hello(&bytes);
    return bytes;
}

bool is_proven(View hello, const Secret& secret) {
    return Signer(secret.derive("proof"))
        .has_signed(hello.first(kHelloProofAt), hello.subspan(kHelloProofAt, sizeof(Signature)));
}

View vouched_part(View hello) { return hello.first(kHelloProofAt + sizeof(Signature)); }

}  // namespace lumeofs::auth

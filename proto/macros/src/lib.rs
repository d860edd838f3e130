//! The attribute that implements a gRPC service.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Error, FnArg, ImplItem, ImplItemFn, ItemImpl, Path, ReturnType, Type, parse_macro_input, parse_quote,
    visit_mut::{self, VisitMut},
};

/// Implements a tonic service trait with `async fn` methods, and compiles faster than `#[tonic::async_trait]`.
///
/// The methods of tonic's traits have lifetime bounds, under which rustc caches no proof that a future is `Send`
/// (rust-lang/rust#157595). This attribute moves each body into an inherent method, which has no such bounds, and leaves a
/// trait method that only forwards. The service must be a type of the current crate, without generic parameters.
#[proc_macro_attribute]
pub fn rpc_service(arguments: TokenStream, input: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as syn::parse::Nothing);
    expand(parse_macro_input!(input)).unwrap_or_else(|error| error.into_compile_error().into())
}

fn expand(mut block: ItemImpl) -> syn::Result<TokenStream> {
    let Some((service, _)) = &block.trait_ else {
        return Err(Error::new_spanned(block.self_ty, "expected `impl SERVICE for TYPE`"));
    };
    let mut inherent = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            QualifyAssociatedTypes(service).visit_impl_item_fn_mut(method);
            inherent.extend(extract_handler(service, method)?);
        }
    }
    let implementor = &block.self_ty;
    Ok(quote!(impl #implementor { #(#inherent)* } #block).into())
}

/// Replaces a trait method with one that forwards. Returns its handler, and the method that boxes the handler's future.
fn extract_handler(service: &Path, method: &mut ImplItemFn) -> syn::Result<[ImplItemFn; 2]> {
    let signature = method.sig.clone();
    let inputs: Vec<_> = signature.inputs.iter().collect();
    let ([FnArg::Receiver(_), FnArg::Typed(request)], ReturnType::Type(_, output)) =
        (&inputs[..], &signature.output)
    else {
        return Err(Error::new_spanned(&signature, "expected `async fn NAME(&self, REQUEST) -> RESULT`"));
    };
    let (name, request) = (&signature.ident, &request.ty);
    // One type may implement several services that have a method of the same name.
    let service = service.segments.last().expect("a path is not empty").ident.to_string().to_lowercase();
    let (handle, boxed) = (format_ident!("rpc_{service}_{name}"), format_ident!("boxed_{service}_{name}"));
    let future = quote!(dyn ::std::future::Future<Output = #output> + Send);

    let forwarder = parse_quote! {
        fn #name<'this, 'future>(&'this self, request: #request) -> ::std::pin::Pin<Box<#future + 'future>>
        where
            'this: 'future,
            Self: 'future,
        {
            self.#boxed(request)
        }
    };
    let boxing = parse_quote! {
        fn #boxed(&self, request: #request) -> ::std::pin::Pin<Box<#future + '_>> {
            Box::pin(self.#handle(request))
        }
    };
    let mut handler = std::mem::replace(method, forwarder);
    handler.sig.ident = handle;
    Ok([handler, boxing])
}

/// Rewrites the type `Self::Name`, which is ambiguous in an inherent method, as `<Self as Service>::Name`.
struct QualifyAssociatedTypes<'a>(&'a Path);

impl VisitMut for QualifyAssociatedTypes<'_> {
    fn visit_type_mut(&mut self, node: &mut Type) {
        visit_mut::visit_type_mut(self, node);
        if let Type::Path(path) = node
            && let [first, name] = path.path.segments.iter().collect::<Vec<_>>()[..]
            && first.ident == "Self"
        {
            let service = self.0;
            *node = parse_quote!(<Self as #service>::#name);
        }
    }
}

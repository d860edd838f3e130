FROM base:1
ENV A=one B="two words" C=three\ words
ENV LEGACY some value
ENV A=changed D=$A
ENV E=${UNSET:-default} F=${A:+set} G=\$A H='$A' I="${B}!"
ENV PATH=/opt/bin:$PATH
RUN echo "$A|$B|$C|$D|$E|$F|$G|$H|$I|$LEGACY" >/out
# not buildah: it moves a replaced variable to the end

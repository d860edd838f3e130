FROM case-onbuild-1-parent
RUN echo child >>/out
